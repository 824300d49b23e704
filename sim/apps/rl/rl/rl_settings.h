// The settings in a scenario's `rl` object. They describe one step of GRPO or a similar algorithm:
// inference engines generate responses, and the trainer then trains on them.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/rl/generation/decoder.h"
#include "sim/apps/rl/generation/response_lengths.h"
#include "sim/apps/rl/rl/rl_costs.h"
#include "sim/base/fields/field_table.h"

namespace stepcast {

// The phases of a reinforcement learning (RL) step, in execution order.

enum RlPhase : std::uint8_t {
  kWeightSync,
  kGeneration,
  kReward,
  kLogProbs,
  kReferencePass,
  kUpdatePass
};
inline constexpr std::array kRlPhases = {kWeightSync, kGeneration,    kReward,
                                         kLogProbs,   kReferencePass, kUpdatePass};

template <typename T>
using ByPhase = std::array<T, kRlPhases.size()>;

inline constexpr ByPhase<std::string_view> kPhaseKeys = {"weight_sync", "generation", "reward",
                                                         "log_probs",   "reference",  "update"};
inline constexpr ByPhase<std::string_view> kPhaseLabels = {
    "weight synchronization",      "generation", "rewards", "log-probabilities",
    "reference log-probabilities", "update"};

/// The measured times of an RL step and its phases. An unknown time is 0.
struct MeasuredPhases {
  Seconds step_time{};
  /// If `weight_sync` is 0, `generation` includes the time for weight synchronization.
  Seconds weight_sync{}, generation{}, log_probs{}, reference{}, update{};
  std::string source = {};
};

/// The result of an RL run that the user has measured. Its measured / simulated ratios correct
/// later predictions for the same model and GPU.
struct RlObservation {
  std::string model, gpu;
  /// Text descriptions of the run's inference engine settings and trainer settings, which identify
  /// the configuration that was measured. See engine_settings_key() and trainer_settings_key().
  std::string engine, trainer;
  ByPhase<double> ratios = {};  ///< measured / simulated time per phase, or 0 if not measured
};

struct RlSettings {
  std::string algorithm = "grpo";
  std::int64_t prompts = 0, samples_per_prompt = 1;
  std::int64_t minibatches = 1, epochs = 1;
  std::int64_t steps = 0;
  double prompt_mean = 0;
  std::int64_t prompt_max = 0;
  ResponseLengths responses = {};
  bool old_log_probs = true, reference = false, offload = false, padded = false;
  Seconds reward_time{};
  std::int64_t token_budget = 0;
  std::int64_t log_prob_token_budget = 0, log_prob_micro_batch_size = 0;
  EngineSettings engine = {};
  /// The number of GPUs dedicated to generation. If it is 0, generation and training share all
  /// GPUs.
  std::int64_t pool_gpus = 0;
  std::int64_t staleness = 0;
  MeasuredPhases measured = {};
  std::vector<RlObservation> observations = {};
  RlCosts costs = {};

  std::int64_t sequences() const { return prompts * samples_per_prompt; }
  std::int64_t longest_sequence() const { return prompt_max + responses.max; }
};

FieldTable<RlSettings> rl_fields();

/// Parses a scenario's object `rl`. Errors go to `problems`, and the result is valid only if there
/// are none.
RlSettings read_rl_settings(const JsonValue& value, Problems& problems);

/// Formats `observations` as the JSON value of the field `rl.observations`.
std::string observations_json(const std::vector<RlObservation>& observations);

}  // namespace stepcast
