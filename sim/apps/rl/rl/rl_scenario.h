// Loads and validates reinforcement learning scenarios, which have an `rl` object.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "sim/apps/rl/rl/rl_settings.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct RlScenario {
  /// The training side of the scenario, whose num_gpus counts only the trainer's GPUs. Its batch
  /// size and sequence length are placeholders, which each phase replaces.
  Scenario trainer;
  RlSettings rl;
  bool has_plan = false;

  std::int64_t num_gpus() const { return trainer.num_gpus + rl.pool_gpus; }
  std::int64_t engine_gpus() const { return rl.pool_gpus > 0 ? rl.pool_gpus : trainer.num_gpus; }
};

/// Loads a reinforcement learning (RL) scenario and applies the overrides `changes`. The scenario
/// need not have a parallelism plan. Throws an Error(kInput) that lists all problems in the
/// scenario's files, or Error(kUnsupported) for an RL setup that stepcast does not model.
RlScenario load_rl_scenario(const std::string& scenario, const Library& library,
                            std::span<const std::string> changes = {});

/// Returns the reason why the generation engines cannot use the tensor-parallel size `tp`, or "" if
/// they can.
std::string why_not_engine_tp(const RlScenario& scenario, std::int64_t tp);

/// If verl cannot divide the batch evenly under the scenario's plan, returns a message that
/// explains this and suggests a valid batch. Otherwise returns "".
std::string why_not_verl_batch(const RlScenario& scenario);

/// Throws Error(kInput) if the scenario has no parallelism plan. Throws Error(kInfeasible) if the
/// generation engines' tensor-parallel size, the GPU count or the number of minibatches is invalid.
void require_runnable(const RlScenario& scenario);

/// Return descriptions, for reports, of the settings that affect the speed of generation and of
/// training, respectively. Do not change their wording: saved scenarios store these strings in
/// `rl.observations` to identify the settings of each measured run.
std::string engine_settings_key(const RlScenario& scenario);
std::string trainer_settings_key(const RlScenario& scenario);
/// Returns a short form of the trainer's plan: "DP 8, FSDP, 16,384 tokens per microbatch".
std::string trainer_summary(const RlScenario& scenario);

}  // namespace stepcast
