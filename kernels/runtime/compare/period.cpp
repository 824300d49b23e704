#include "kernels/runtime/compare/period.h"

#include <algorithm>

#include "sim/base/error.h"

namespace stepcast {

std::vector<AlikeSteps> steps_to_repeat(const Job& job) {
  std::vector<AlikeSteps> kinds = kinds_of_steps(job);
  if (kinds.size() == 1 && kinds.front().first <= kWarmUpSteps + 1) kinds.clear();
  return kinds;
}

LiveComparison mean_over_period(std::span<const AlikeSteps> kinds,
                                std::span<const LiveComparison> comparisons) {
  STEPCAST_CHECK(!kinds.empty() && kinds.size() == comparisons.size(),
                 "every kind of step needs a comparison");
  double period = 0;
  for (const AlikeSteps& kind : kinds) period += static_cast<double>(kind.times);

  const LiveComparison& slowest =
      *std::ranges::max_element(comparisons, {}, &LiveComparison::measured);
  LiveComparison mean;
  mean.rounds = slowest.rounds;
  mean.rounds_used =
      std::ranges::min_element(comparisons, {}, &LiveComparison::rounds_used)->rounds_used;
  mean.ranks_per_core = slowest.ranks_per_core;
  mean.predicted_trace = slowest.predicted_trace;
  mean.measured_trace = slowest.measured_trace;
  Seconds off(0);
  for (std::size_t i = 0; i < kinds.size(); ++i) {
    const LiveComparison& one = comparisons[i];
    const double weight = static_cast<double>(kinds[i].times) / period;
    for (const auto time : {&LiveComparison::predicted, &LiveComparison::predicted_warm,
                            &LiveComparison::predicted_cold, &LiveComparison::measured,
                            &LiveComparison::measured_q10, &LiveComparison::measured_q90})
      mean.*time += one.*time * weight;
    off += one.measured * (one.error * weight);
    mean.steps += one.steps;
    mean.disturbed += one.disturbed;
    add_weighted(mean.parts, one.parts, weight);
    mean.kinds.push_back({.step = kinds[i].first,
                          .times = kinds[i].times,
                          .predicted = one.predicted,
                          .measured = one.measured});
  }
  mean.error = off / mean.measured;
  return mean;
}

}  // namespace stepcast
