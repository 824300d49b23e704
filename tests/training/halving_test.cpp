#include "kernels/runtime/training/halving.h"

#include <gtest/gtest.h>

#include <cmath>
#include <numeric>

namespace stepcast {
namespace {

std::int64_t steps_of(const std::vector<Rung>& rungs) {
  return std::accumulate(rungs.begin(), rungs.end(), std::int64_t{0},
                         [](std::int64_t sum, const Rung& r) { return sum + r.trials * r.steps; });
}

/// Li et al. 2018, table 1: R = 81, eta = 3.
TEST(Hyperband, HasTheBracketsOfItsPaper) {
  const std::vector<std::vector<Rung>> brackets = hyperband(81);
  ASSERT_EQ(brackets.size(), 5u);
  EXPECT_EQ(brackets[0], (std::vector<Rung>{{81, 1}, {27, 3}, {9, 9}, {3, 27}, {1, 81}}));
  EXPECT_EQ(brackets[1], (std::vector<Rung>{{34, 3}, {11, 9}, {3, 27}, {1, 81}}));
  EXPECT_EQ(brackets[2], (std::vector<Rung>{{15, 9}, {5, 27}, {1, 81}}));
  EXPECT_EQ(brackets[3], (std::vector<Rung>{{8, 27}, {2, 81}}));
  EXPECT_EQ(brackets[4], (std::vector<Rung>{{5, 81}}));
  std::vector<std::int64_t> steps;
  for (const std::vector<Rung>& rungs : brackets) steps.push_back(steps_of(rungs));
  EXPECT_EQ(steps, (std::vector<std::int64_t>{405, 363, 351, 378, 405}));
}

TEST(SuccessiveHalving, GivesTheFirstTrialsAStepAtLeast) {
  EXPECT_EQ(successive_halving(27, 9), (std::vector<Rung>{{27, 1}, {9, 3}, {3, 9}}));
  EXPECT_EQ(successive_halving(5, 100), (std::vector<Rung>{{5, 33}, {1, 100}}));
  EXPECT_EQ(successive_halving(1, 100), (std::vector<Rung>{{1, 100}}));
}

/// Losses fall to |trial - 4| + 1 / steps, so that the fourth wins, and the last one diverges.
TEST(SuccessiveHalving, KeepsTheBestThird) {
  std::int64_t trained = 0;
  const std::vector<TrialLosses> trials =
      run_rungs(successive_halving(9, 9), [&](std::size_t trial, std::int64_t steps) {
        trained += steps;
        const double steps_done = static_cast<double>(steps);
        return trial == 8 ? NAN : std::abs(static_cast<double>(trial) - 4) + 1 / steps_done;
      });
  EXPECT_EQ(trained, 9 * 1 + 3 * 3 + 1 * 9);
  EXPECT_EQ(best_trial(trials), 4u);
  EXPECT_EQ(trials[4].rungs.size(), 3u);
  EXPECT_EQ(trials[3].rungs.size(), 2u);
  EXPECT_EQ(trials[2].rungs.size(), 1u);
  EXPECT_TRUE(std::isinf(trials[8].rungs.front().loss));
}

TEST(SuccessiveHalving, ATrialThatDivergedLateIsNotTheBest) {
  const std::vector<TrialLosses> trials =
      run_rungs(successive_halving(3, 3), [](std::size_t trial, std::int64_t steps) {
        return steps == 3 ? NAN : static_cast<double>(trial);
      });
  EXPECT_EQ(best_trial(trials), 1u);
}

}  // namespace
}  // namespace stepcast
