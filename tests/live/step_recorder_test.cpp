#include "kernels/runtime/live/step_recorder.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

// The host issues three kernels of 10 s in the first 3 s, and notices the end 1 s late.
TEST(WaitingForTheHost, IsOnlyAtTheEndsOfAStepWhenTheHostRunsAhead) {
  const std::vector<IssuedOp> ops = {{1, 11}, {2, 21}, {3, 31}};
  EXPECT_EQ(seconds_waiting_for_host(ops, 0, 32), 2);
}

// A host that is preempted until 9 s costs nothing; until 15 s, it costs 4 s.
TEST(WaitingForTheHost, CountsAPreemptionOnlyWhenTheDeviceRunsOutOfWork) {
  EXPECT_EQ(seconds_waiting_for_host(std::vector<IssuedOp>{{1, 11}, {9, 21}}, 0, 21), 1);
  EXPECT_EQ(seconds_waiting_for_host(std::vector<IssuedOp>{{1, 11}, {15, 25}}, 0, 25), 1 + 4);
}

TEST(WaitingForTheHost, IsTheWholeStepWithoutKernels) {
  EXPECT_EQ(seconds_waiting_for_host({}, 2, 5), 3);
}

}  // namespace
}  // namespace stepcast
