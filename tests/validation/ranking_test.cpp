#include <gtest/gtest.h>

#include "sim/apps/fit/validation/validation.h"

namespace stepcast {
namespace {

RankedRun run(double measured, double predicted) {
  RankedRun result;
  result.measured = measured;
  result.predicted = predicted;
  return result;
}

TEST(Ranking, FollowingPredictionsCostsWhatThePickedRunTakesLonger) {
  // The run that is predicted fastest takes 12, and the best takes 10. The best is ranked third.
  const RankingSummary ranking =
      rank({{"question", {run(20, 9), run(12, 5), run(10, 8), run(15, 6)}}});
  EXPECT_EQ(ranking.groups, 1);
  EXPECT_DOUBLE_EQ(ranking.regret, 0.2);
  EXPECT_DOUBLE_EQ(ranking.regret_of_3, 0);
}

TEST(Ranking, TiesAreThoseThatMayWellBeBetter) {
  // A run that is predicted 2 % slower than the first is tied with it. One 50 % slower is not.
  const std::vector<RankedRun> held = {run(11, 1), run(10, 1.02), run(13, 1.5)};
  const std::vector<RankedRun> missed = {run(11, 1), run(12, 1.02), run(10, 1.5)};
  const RankingSummary ranking = rank({{"held", held}, {"missed", missed}});
  EXPECT_DOUBLE_EQ(ranking.ties, 2);
  EXPECT_DOUBLE_EQ(ranking.ties_hold_best, 0.5);
}

TEST(Ranking, ASingleRunIsNoChoice) { EXPECT_EQ(rank({{"one", {run(1, 1)}}}).groups, 0); }

}  // namespace
}  // namespace stepcast
