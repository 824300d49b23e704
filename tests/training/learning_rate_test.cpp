#include "kernels/runtime/training/learning_rate.h"

#include <gtest/gtest.h>

#include <cmath>

#include "kernels/runtime/training/plateau.h"

namespace stepcast {
namespace {

TEST(LearningRate, RisesInTheWarmUpAndFallsByItsSchedule) {
  RateSettings settings{.rate = 2, .warm_up = 4, .steps = 12, .lowest = 0.1};
  for (const RateSchedule& row : rate_schedules()) {
    settings.schedule = row.name;
    EXPECT_DOUBLE_EQ(learning_rate_at(1, settings), 0.5) << row.name;
    EXPECT_DOUBLE_EQ(learning_rate_at(4, settings), 2) << row.name;
  }
  const auto at = [&](const char* schedule, std::int64_t step) {
    settings.schedule = schedule;
    return learning_rate_at(step, settings);
  };
  EXPECT_DOUBLE_EQ(at("constant", 1000), 2);
  EXPECT_DOUBLE_EQ(at("linear", 8), 2 * 0.55);  // half way from 1 to 0.1
  EXPECT_DOUBLE_EQ(at("linear", 12), 0.2);
  EXPECT_DOUBLE_EQ(at("linear", 20), 0.2);
  EXPECT_DOUBLE_EQ(at("cosine", 8), 2 * 0.55);
  EXPECT_DOUBLE_EQ(at("cosine", 6), 2 * (0.1 + 0.9 * (1 + std::sqrt(0.5)) / 2));
  EXPECT_NEAR(at("cosine", 12), 0.2, 1e-15);
  settings.every = 3;
  settings.factor = 0.5;
  EXPECT_DOUBLE_EQ(at("step", 7), 2);
  EXPECT_DOUBLE_EQ(at("step", 8), 1);
  EXPECT_DOUBLE_EQ(at("step", 11), 0.5);
  EXPECT_DOUBLE_EQ(at("step", 100), 0.2);
}

TEST(Plateau, LowersTheRateAfterSoManyEvaluationsWithoutABetterOne) {
  Plateau plateau;
  const PlateauSettings settings{.patience = 2, .factor = 0.5};
  EXPECT_FALSE(plateau.add(3, settings));
  EXPECT_FALSE(plateau.add(4, settings));
  EXPECT_FALSE(plateau.add(2.5, settings));
  EXPECT_FALSE(plateau.add(2.5, settings));
  EXPECT_TRUE(plateau.add(2.6, settings));
  EXPECT_DOUBLE_EQ(plateau.factor, 0.5);
  EXPECT_FALSE(plateau.add(2.6, settings));
  EXPECT_TRUE(plateau.add(2.6, settings));
  EXPECT_DOUBLE_EQ(plateau.factor, 0.25);
  for (int i = 0; i < 9; ++i) EXPECT_FALSE(plateau.add(9, {.patience = 0}));
}

}  // namespace
}  // namespace stepcast
