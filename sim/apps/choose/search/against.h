// Break-even analysis of two scenarios that train the same workload, possibly on different
// clusters. It scales one speed parameter (a throughput, bandwidth or inverse latency) at a time
// until both scenarios take equally long.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/answer/answer.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct TurningPoint {
  /// The name of the throughput, bandwidth or latency parameter that is varied, such as "matrix
  /// products".
  std::string_view rate;
  /// True if the parameter is scaled in both scenarios, false if only in the slower scenario.
  bool of_both = false;
  /// The factor by which the performance parameter named in `rate` must be multiplied to make both
  /// scenarios equally fast. Factors from 1/8 to 8 are considered, and the one nearest to 1 is
  /// chosen. It is nullopt if no factor in that range works.
  std::optional<double> factor{};
  /// How implausible the change is: |ln factor| divided by the parameter's relative uncertainty
  /// (one sigma).
  double sigmas = 0;
};

/// The result of a break-even comparison of two scenarios.
struct BreakEven {
  Report faster, slower;
  /// Time that each scenario needs for 10^12 tokens or other units; their batch sizes may differ.
  Seconds faster_time, slower_time;
  bool other_is_faster = false;
  /// The parameter changes that would make both scenarios equally fast, the most plausible first.
  std::vector<TurningPoint> points;
  /// The price per GPU hour that the slower scenario would need in order to cost the same as the
  /// faster one. It is nullopt if the prices are unknown.
  std::optional<DollarsPerHour> even_at{};
};

/// Predicts both scenarios, and finds by how much each throughput, bandwidth or latency must change
/// for them to be equally fast. Throws the errors of predict(), and Error(kInput) if their work has
/// no common unit.
BreakEven find_break_even(const Scenario& scenario, const Scenario& other);

/// Returns the scenario to compare `scenario` with. `other` is either the name or file of a
/// scenario, or plan overrides such as "tp 4, pp 2", which are applied to `scenario` together with
/// the dp and the minor options that follow from them. Throws the errors of load_scenario().
Scenario opponent(const Scenario& scenario, const std::string& other, const Library& library);

/// Returns the answer of `stepcast explain --against`. The arguments must outlive it.
Answer break_even_answer(const Scenario& scenario, const Scenario& other,
                         const BreakEven& break_even);

}  // namespace stepcast
