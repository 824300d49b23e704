#include "sim/base/text/human_text.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

TEST(HumanText, DurationsUseTheTwoLargestUnits) {
  EXPECT_EQ(duration_text(Seconds(42.5)), "42.5 s");
  EXPECT_EQ(duration_text(Seconds(750)), "12 min 30 s");
  EXPECT_EQ(duration_text(Seconds(5996)), "1 h 40 min");
  EXPECT_EQ(duration_text(Seconds(66.94 * 86400)), "66.9 days");
  EXPECT_EQ(duration_text(Seconds(12345 * 86400.0)), "12,345 days");
}

TEST(HumanText, RoundingCarriesIntoTheNextUnit) {
  EXPECT_EQ(duration_text(Seconds(59.97)), "1 min");
  EXPECT_EQ(duration_text(Seconds(3599.7)), "1 h");
  EXPECT_EQ(duration_text(Seconds(2 * 86400 - 10)), "2 days");
  EXPECT_EQ(count_text(999'700), "1 M");
}

TEST(HumanText, CountsHaveThreeDigitsAndASuffix) {
  EXPECT_EQ(count_text(0), "0");
  EXPECT_EQ(count_text(512), "512");
  EXPECT_EQ(count_text(4096), "4.1 k");
  EXPECT_EQ(count_text(1.024e8), "102 M");
  EXPECT_EQ(count_text(3e11), "300 B");
  EXPECT_EQ(count_text(2e12), "2 T");
  EXPECT_EQ(count_text(2e15), "2,000 T");
}

}  // namespace
}  // namespace stepcast
