// Break-even analysis of two scenarios that train the same workload, possibly on different
// clusters. It scales one speed parameter (a throughput, bandwidth or inverse latency) at a time
// until both scenarios take equally long.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct TurningPoint {
  std::string_view rate;  ///< name of the scaled throughput: "matrix products"
  /// True if the parameter is scaled in both scenarios, false if only in the slower scenario.
  bool of_both = false;
  /// The factor, from 1/8 to 8, by which the parameter `rate` must be scaled for both scenarios to
  /// be equally fast. If several factors work, this is the factor nearest to 1. It is nullopt if no
  /// factor in that range works.
  std::optional<double> factor{};
  /// How implausible the change is: |ln factor| divided by the parameter's relative uncertainty
  /// (one sigma).
  double sigmas = 0;
};

/// The result of a break-even comparison of two scenarios.
struct BreakEven {
  /// Time that each scenario needs to train on 10^12 tokens; their batch sizes may differ.
  Seconds faster_time, slower_time;
  bool other_is_faster = false;
  std::vector<TurningPoint> points;  ///< break-even points, likeliest first
  /// Price per GPU hour at which the slower scenario costs as much as the faster one; nullopt
  /// without prices.
  std::optional<DollarsPerHour> even_at{};
};

/// Predicts both scenarios, and finds by how much each throughput, bandwidth or latency must change
/// for them to be equally fast. Throws the errors of predict().
BreakEven find_break_even(const Scenario& scenario, const Scenario& other);

/// Returns the scenario to compare `scenario` with. Loads `other` as a scenario name or file, or
/// applies it as plan overrides to `scenario`: "tp 4, pp 2". Throws what load_scenario() throws.
Scenario opponent(const Scenario& scenario, const std::string& other, const Library& library);

std::string break_even_table(const Scenario& scenario, const Scenario& other,
                             const BreakEven& break_even);
std::string break_even_json(const Scenario& scenario, const Scenario& other,
                            const BreakEven& break_even);

}  // namespace stepcast
