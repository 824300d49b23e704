#include "sim/predict/step_limits.h"

#include <algorithm>
#include <array>
#include <bit>

namespace stepcast {
namespace {

/// Returns the expected maximum of `count` standard normal variables, interpolated from a table for
/// powers of two [Harter 1961]. The result stops growing at a count of 4,096, because real GPU
/// speeds do not have such long tails.
double expected_maximum(std::int64_t count) {
  constexpr std::array kByPower = {0.0,  0.56, 1.03, 1.42, 1.77, 2.07, 2.34,
                                   2.59, 2.83, 3.04, 3.24, 3.43, 3.61};
  const auto below = std::bit_floor(static_cast<std::uint64_t>(count));
  const auto power = static_cast<std::size_t>(std::countr_zero(below));
  if (power + 1 >= kByPower.size()) return kByPower.back();
  const double beyond = static_cast<double>(count) / static_cast<double>(below) - 1;
  return kByPower[power] + beyond * (kByPower[power + 1] - kByPower[power]);
}

}  // namespace

double slowest_gpu_factor(const Scenario& scenario) {
  const std::int64_t gpus = scenario.num_gpus / scenario.topology.ranks_per_gpu;
  return 1 + scenario.gpu_speed_variation.value_or(scenario.stack.speed_variation) *
                 expected_maximum(std::max<std::int64_t>(gpus, 1));
}

Seconds data_loading_time(const Scenario& scenario, double samples) {
  if (scenario.loader_samples_per_s == 0) return Seconds(0);
  std::int64_t nodes = 0;
  for (const NodeGroup& group : scenario.topology.groups_for(scenario.num_gpus))
    nodes += group.num_nodes;
  return Seconds(samples / (scenario.loader_samples_per_s * static_cast<double>(nodes)));
}

}  // namespace stepcast
