#include "sim/network/busiest_cable.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <numeric>
#include <vector>

namespace stepcast {
namespace {

/// The cumulative distribution function of a binomial variable X. Tails of negligible probability
/// are omitted.
struct BinomialCdf {
  std::int64_t first = 0;     ///< the smallest value of X that is included
  std::deque<double> values;  ///< values[i] is P(X <= first + i); the last entry is 1.
};

/// Returns the CDF of Binomial(`flows`, 1 / `choices`). Starting at the mode, each probability is
/// computed from its neighbor by their ratio. This avoids libm, so the result is identical on every
/// processor.
BinomialCdf binomial_cdf(std::int64_t flows, std::int64_t choices) {
  if (choices == 1) return {.first = flows, .values = {1}};
  constexpr double kNegligible = 1e-18;
  const auto others = static_cast<double>(choices - 1);
  const auto ratio_to_next = [&](std::int64_t count) {
    return static_cast<double>(flows - count) / (static_cast<double>(count + 1) * others);
  };
  BinomialCdf cdf{.first = (flows + 1) / choices, .values = {1}};
  for (std::int64_t count = cdf.first; count < flows && cdf.values.back() > kNegligible; ++count)
    cdf.values.push_back(cdf.values.back() * ratio_to_next(count));
  while (cdf.first > 0 && cdf.values.front() > kNegligible)
    cdf.values.push_front(cdf.values.front() / ratio_to_next(--cdf.first));
  std::partial_sum(cdf.values.begin(), cdf.values.end(), cdf.values.begin());
  const double total = cdf.values.back();
  for (double& value : cdf.values) value /= total;
  return cdf;
}

double integer_power(double base, std::int64_t exponent) {
  double power = 1;
  for (; exponent > 0; exponent /= 2, base *= base)
    if (exponent % 2 == 1) power *= base;
  return power;
}

/// A point at which a CDF jumps. `probability` is the chance that all cables with the same
/// CableLoad have finished their transfers by `time`. `load` is the position of that CableLoad in
/// the argument of busiest_cable().
struct CdfStep {
  double time = 0;
  std::size_t load = 0;
  double probability = 0;
};

}  // namespace

BusiestCable busiest_cable(const std::map<CableLoad, std::int64_t>& cables, double least) {
  std::vector<CdfStep> steps;
  // For each group of cables with the same load, the probability that all of them have finished
  // their transfers by the time `now`.
  std::vector<double> done;
  for (const auto& [load, count] : cables) {
    const BinomialCdf cdf = binomial_cdf(load.flows, load.choices);
    std::int64_t flows = cdf.first;
    for (const double value : cdf.values)
      steps.push_back({static_cast<double>(flows++) * load.flow_time, done.size(),
                       integer_power(value, count)});
    done.push_back(0);
  }
  std::ranges::stable_sort(steps, {}, &CdfStep::time);
  // The mean of max(T, least) is `least` plus the integral of P(T > t) over t > least, where T is
  // the busiest cable's transfer time.
  BusiestCable busiest{.mean = least, .p10 = least, .p90 = least};
  double now = least, all_done = 0;
  for (const CdfStep& step : steps) {
    if (step.time > now) {
      busiest.mean += (1 - all_done) * (step.time - now);
      now = step.time;
    }
    if (all_done < 0.1) busiest.p10 = now;
    if (all_done < 0.9) busiest.p90 = now;
    done[step.load] = step.probability;
    all_done = std::accumulate(done.begin(), done.end(), 1.0, std::multiplies<>());
  }
  return busiest;
}

}  // namespace stepcast
