// Break-even analysis of two scenarios that train the same workload, on the same cluster or not.
// Each rate is scaled alone until both take equally long.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct TurningPoint {
  std::string_view rate;  ///< "matrix products"
  bool of_both = false;   ///< the rate is shared and scaled in both; else only in the slower
  /// Scale factor, from 1/8 to 8, at which both are equally fast; the one nearest to 1 if there are
  /// several. nullopt if scaling this rate alone can't break even.
  std::optional<double> factor{};
  double sigmas = 0;  ///< size of that change, in standard deviations of the rate
};

struct Duel {
  /// Seconds for 10^12 tokens, since batches may differ.
  Seconds faster_time, slower_time;
  bool other_is_faster = false;
  std::vector<TurningPoint> points;  ///< likeliest first
  /// Price per GPU hour at which the slower one costs as much as the faster one; nullopt without
  /// prices.
  std::optional<DollarsPerHour> even_at{};
};

/// Throws what predict() throws.
Duel duel(const Scenario& scenario, const Scenario& other);

/// Loads `other` as a scenario name or file, or applies it as plan overrides to `scenario`: "tp 4,
/// pp 2". Throws what load_scenario() throws.
Scenario opponent(const Scenario& scenario, const std::string& other, const Library& library);

std::string duel_table(const Scenario& scenario, const Scenario& other, const Duel& duel);
std::string duel_json(const Scenario& scenario, const Scenario& other, const Duel& duel);

}  // namespace stepcast
