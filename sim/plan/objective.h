// The training objective: next-token prediction, or direct preference optimization (DPO).
#pragma once

#include <cstdint>
#include <optional>

namespace stepcast {

struct Training;

enum class ObjectiveKind : std::uint8_t { kNextToken, kDpo };

/// Where DPO gets the log-probabilities of its reference model.
enum class DpoReference : std::uint8_t {
  kCopy,         ///< A second, frozen copy of the model runs forward in every step.
  kAdaptersOff,  ///< The trained model runs forward once more, without its adapters.
  kPrecomputed,  ///< The log-probabilities were computed before training.
};

struct Objective {
  ObjectiveKind kind = ObjectiveKind::kNextToken;
  /// DPO's reference model. If unset, it is kAdaptersOff if there are adapters, and otherwise
  /// kCopy.
  std::optional<DpoReference> reference = {};
  double beta = 0.1;  ///< DPO's weight of the log-probability ratios
};

bool is_dpo(const Training& training);
/// Returns the number of sequences in a sample, the unit of batch sizes. DPO's sample is a pair: a
/// prompt with the chosen answer, and the same prompt with the rejected one.
std::int64_t sequences_per_sample(const Training& training);
/// Returns where DPO gets its reference log-probabilities, or nothing if the objective is not DPO.
/// The default is that of TRL: kAdaptersOff if there are adapters, and otherwise kCopy.
std::optional<DpoReference> dpo_reference(const Training& training);
/// Returns whether every microbatch passes forward through DPO's reference model.
bool runs_dpo_reference(const Training& training);

}  // namespace stepcast
