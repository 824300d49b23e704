// The detection of stalled ranks, with a simulated clock.
#include "kernels/runtime/ranks/heartbeat.h"

#include <gtest/gtest.h>
#include <unistd.h>

namespace stepcast {
namespace {

constexpr double kStallLimit = 2, kNeverNoticed = 1e6;

class StalledRank : public testing::Test {
 protected:
  /// Checks every `period` seconds from `now` on, and returns the seconds until a verdict.
  double seconds_until_verdict(double now, double period) {
    for (int checks = 0; checks < 1000; ++checks)
      if (heartbeats_.check({::getpid()}, now + checks * period)) return checks * period;
    return kNeverNoticed;
  }

  Switchboard board_{{.ranks = 1, .mailbox_bytes = 64, .kept_bytes = 64}};
  Heartbeats heartbeats_{board_, kStallLimit};
};

TEST_F(StalledRank, IsNoticedAfterTheLimit) {
  EXPECT_EQ(seconds_until_verdict(100, 0.25), kStallLimit);
}

TEST_F(StalledRank, HasThirtyTimesAsLongWhileItStarts) {
  board_.state(0).set_starting(true);
  EXPECT_EQ(seconds_until_verdict(100, 0.25), 30 * kStallLimit);
}

TEST_F(StalledRank, HasTheNormalLimitFromTheEndOfItsStart) {
  board_.state(0).set_starting(true);
  for (int check = 0; check < 40; ++check)
    EXPECT_FALSE(heartbeats_.check({::getpid()}, 100 + 0.25 * check));
  board_.state(0).set_starting(false);
  EXPECT_EQ(seconds_until_verdict(110, 0.25), kStallLimit);
}

TEST_F(StalledRank, IsNoticedAsSoonAfterTheRunWasSuspendedForAnHour) {
  EXPECT_FALSE(heartbeats_.check({::getpid()}, 100));
  board_.state(0).beat();
  EXPECT_EQ(seconds_until_verdict(3700, 0.25), kStallLimit);
}

TEST_F(StalledRank, IsNotBlamedForASuspension) {
  EXPECT_FALSE(heartbeats_.check({::getpid()}, 100));
  EXPECT_EQ(seconds_until_verdict(3700, 0.25), kStallLimit - kLongestAbsenceS);
}

TEST_F(StalledRank, IsNoticedWhenEveryCheckIsLate) {
  // Each check counts for 0.5 s, so the fourth after the first reaches the limit.
  EXPECT_EQ(seconds_until_verdict(100, 1), 4);
}

}  // namespace
}  // namespace stepcast
