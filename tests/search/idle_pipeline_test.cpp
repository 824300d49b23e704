// Compares the times of pipelines without contention with the published formulas.
#include "sim/apps/choose/search/bounds/idle_pipeline.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace stepcast {
namespace {

PipelineTimes equal_parts(std::uint32_t parts, std::uint32_t stages, double message) {
  PipelineTimes times;
  times.passes.assign(parts, {1, 2, 0});
  times.issue.resize(parts);
  times.issue_behind.resize(parts);
  times.to_next.assign(stages, message);
  times.to_previous.assign(stages, message);
  times.to_both.assign(stages, 2 * message);
  return times;
}

double last_end(std::string_view schedule, const StagePosition& at, const PipelineTimes& times) {
  double last = 0;
  for (const StageEnd& end : ends_of_stages(find_schedule(schedule), at, times))
    last = std::max({last, end.passes, end.cpu});
  return last;
}

TEST(IdlePipeline, HasTheBubbleOfTheSchedule) {
  // (microbatches + (stages - 1) / chunks) (forward + backward) [Narayanan et al. 2021, 2.2]
  const StagePosition plain{.stages = 4, .microbatches = 8};
  EXPECT_DOUBLE_EQ(last_end("one_f_one_b", plain, equal_parts(4, 4, 0)), (8 + 3) * 3);
  EXPECT_DOUBLE_EQ(last_end("gpipe", plain, equal_parts(4, 4, 0)), (8 + 3) * 3);
  const StagePosition chunks{.stages = 4, .chunks = 2, .microbatches = 8};
  EXPECT_DOUBLE_EQ(last_end("interleaved", chunks, equal_parts(8, 4, 0)), (8 * 2 + 3) * 3);
}

TEST(IdlePipeline, OneMicrobatchWaitsForEveryMessage) {
  // Three messages there and three back.
  const StagePosition at{.stages = 4, .microbatches = 1};
  EXPECT_DOUBLE_EQ(last_end("one_f_one_b", at, equal_parts(4, 4, 0.5)), 4 * 3 + 6 * 0.5);
}

// The CPU takes 5 to issue a pass. If it runs ahead, the second stage's last backward pass ends
// when all passes are issued, at 4 * 10, and the first stage's ends 2 later. If it blocks on every
// tensor, each pass takes 5, and the step (4 + 1) (5 + 5).
TEST(IdlePipeline, NoPassEndsBeforeTheCpuHasIssuedIt) {
  const StagePosition at{.stages = 2, .microbatches = 4};
  PipelineTimes times = equal_parts(2, 2, 0);
  times.issue.assign(2, {5, 5, 0});
  EXPECT_DOUBLE_EQ(last_end("one_f_one_b", at, times), 42);
  times.host_waits = true;
  EXPECT_DOUBLE_EQ(last_end("one_f_one_b", at, times), 50);
}

TEST(IdlePipeline, PassesWaitForSendsWhereTheSoftwareDoes) {
  // The first stage sends two microbatches on before the first one comes back.
  const StagePosition at{.stages = 2, .microbatches = 2};
  PipelineTimes times = equal_parts(2, 2, 0.25);
  const double apart = last_end("one_f_one_b", at, times);
  times.awaits_sends = true;
  EXPECT_GT(last_end("one_f_one_b", at, times), apart);
}

}  // namespace
}  // namespace stepcast
