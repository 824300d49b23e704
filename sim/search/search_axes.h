// Selects which fields of a plan a search varies.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// The techniques that a plan search tries besides tensor, pipeline, data and expert parallelism,
/// microbatch sizes, and none, selective or full recomputation.
struct OptionalSearchAxes {
  bool context_parallel = true;
  bool shared_gradients = true;  ///< zero_stage 2 and 3, and HSDP
  bool split_backward = true;    ///< zero-bubble schedules
  /// Uneven stages, MoE dispatchers, EP and TP overlap, and partial recomputation.
  bool refinements = false;
  bool offload = false;  ///< Every plan offloads its optimizer state.
  /// If false, sequence parallelism, ZeRO-1 and the overlap of data-parallel communication are on
  /// wherever they can be, and the degrees stay within the limits below.
  bool every_switch = true;
  Framework framework = Framework::kAny;  ///< Only plans that it can run are tried.

  static OptionalSearchAxes none() { return {false, false, false}; }
  /// Returns the axes that the scenario's software has, and those that its plan uses.
  static OptionalSearchAxes of(const Scenario& scenario);
  /// Enables the techniques that `plan` uses.
  void add(const Plan& plan);
};

/// The limits of a search without `every_switch`. Tensor parallelism also stays inside a node.
inline constexpr std::int64_t kLeastTokensPerCpRank = 2048;
inline constexpr std::int64_t kMostTokensPerMicrobatch = 131072;

/// Returns the plan fields that apply to the scenario but that the search does not vary: all plans
/// have the scenario's values for them.
std::vector<std::string_view> fields_not_searched(const Scenario& scenario,
                                                  const OptionalSearchAxes& axes);

}  // namespace stepcast
