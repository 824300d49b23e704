#include "kernels/runtime/training/halving.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <tuple>

namespace stepcast {
namespace {

/// Returns how many rounds of successive halving can divide `number` by the reduction factor kKept:
/// its logarithm to base kKept, rounded down.
int thirds_of(std::int64_t number) {
  int times = 0;
  for (; number >= kKept; number /= kKept) ++times;
  return times;
}

std::int64_t power(int exponent) {
  std::int64_t result = 1;
  for (int i = 0; i < exponent; ++i) result *= kKept;
  return result;
}

}  // namespace

std::vector<Rung> rungs_of(std::int64_t trials, std::int64_t steps, int halvings) {
  std::vector<Rung> rungs;
  for (int i = 0; i <= halvings; ++i)
    rungs.push_back({.trials = std::max<std::int64_t>(1, trials / power(i)),
                     .steps = std::max<std::int64_t>(1, steps / power(halvings - i))});
  return rungs;
}

std::vector<Rung> successive_halving(std::int64_t trials, std::int64_t steps) {
  return rungs_of(trials, steps, std::min(thirds_of(trials), thirds_of(steps)));
}

std::vector<std::vector<Rung>> hyperband(std::int64_t steps) {
  const int most = thirds_of(steps);
  std::vector<std::vector<Rung>> brackets;
  for (int halvings = most; halvings >= 0; --halvings) {
    // A Hyperband bracket is one run of successive halving. It starts with ceil((most + 1) /
    // (halvings + 1) * kKept^halvings) trials, where kKept is the reduction factor.
    const std::int64_t trials = ((most + 1) * power(halvings) + halvings) / (halvings + 1);
    brackets.push_back(rungs_of(trials, steps, halvings));
  }
  return brackets;
}

std::vector<TrialLosses> run_rungs(
    std::span<const Rung> rungs,
    const std::function<double(std::size_t trial, std::int64_t steps)>& train) {
  std::vector<TrialLosses> trials(static_cast<std::size_t>(rungs.front().trials));
  std::vector<std::size_t> left(trials.size());
  std::iota(left.begin(), left.end(), 0);
  for (const Rung& rung : rungs) {
    left.resize(std::min(left.size(), static_cast<std::size_t>(rung.trials)));
    for (const std::size_t trial : left) {
      const double loss = train(trial, rung.steps);
      trials[trial].rungs.push_back(
          {.steps = rung.steps, .loss = std::isfinite(loss) ? loss : INFINITY});
    }
    const auto loss_of = [&](std::size_t trial) { return trials[trial].rungs.back().loss; };
    std::erase_if(left, [&](std::size_t trial) { return std::isinf(loss_of(trial)); });
    std::ranges::stable_sort(left, {}, loss_of);
  }
  return trials;
}

std::size_t best_trial(std::span<const TrialLosses> trials) {
  std::size_t best = 0;
  for (std::size_t i = 1; i < trials.size(); ++i) {
    const TrialLosses::Behind &one = trials[i].rungs.back(), &other = trials[best].rungs.back();
    const auto worth = [](const TrialLosses::Behind& behind) {
      return std::tuple(std::isfinite(behind.loss), behind.steps, -behind.loss);
    };
    if (worth(one) > worth(other)) best = i;
  }
  return best;
}

}  // namespace stepcast
