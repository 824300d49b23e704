// Selects which fields of a plan a search varies.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Selects the optional optimizations, such as context parallelism or ZeRO-3, that a plan search
/// tries. Every search varies tensor, pipeline, data and expert parallelism, the microbatch size,
/// and recomputation (none, selective or full).
struct OptionalSearchAxes {
  bool context_parallel = true;
  bool shared_gradients = true;  ///< zero_stage 2 and 3, and HSDP
  bool split_backward = true;    ///< zero-bubble schedules
  /// Whether the search also tries uneven pipeline stages, other MoE dispatchers, overlap of EP and
  /// TP communication, and partial recomputation.
  bool refinements = false;
  bool offload = false;  ///< If true, every plan offloads its optimizer state.
  /// Whether to try plans both with and without each kind of offloading that the framework
  /// supports.
  bool varies_offload = false;
  /// Whether the search tries sequence parallelism, ZeRO-1 and the overlap of data-parallel
  /// communication both on and off. If false, they are on wherever possible, and plans stay within
  /// kLeastTokensPerCpRank and kMaxTokensPerMicrobatch.
  bool every_switch = true;
  Framework framework = Framework::kAny;  ///< Only plans that this framework can run are tried.

  static OptionalSearchAxes none() { return {false, false, false}; }
  /// Returns the optional optimizations (such as context parallelism or ZeRO-3) to search for
  /// `scenario`: those that its training software supports, and those that its own plan uses.
  static OptionalSearchAxes of(const Scenario& scenario);
  /// Extends the search to the optional optimizations that `plan` uses, such as context
  /// parallelism, ZeRO-3 or zero-bubble schedules.
  void add(const Plan& plan);
};

/// Returns whether a search may fall back to optimizer offloading (OptionalSearchAxes::offload)
/// when no plan fits in memory.
bool can_offload_optimizer(const Scenario& scenario, const OptionalSearchAxes& axes);

/// The limits of a reduced plan search (OptionalSearchAxes::every_switch is false): the fewest
/// tokens per context-parallel rank, and the most per microbatch. Such a search also keeps tensor
/// parallelism inside a node.
inline constexpr std::int64_t kLeastTokensPerCpRank = 2048;
inline constexpr std::int64_t kMaxTokensPerMicrobatch = 131072;

/// Returns the plan fields that apply to the scenario but that the search does not vary: all plans
/// have the scenario's values for them.
std::vector<std::string_view> fields_not_searched(const Scenario& scenario,
                                                  const OptionalSearchAxes& axes);

}  // namespace stepcast
