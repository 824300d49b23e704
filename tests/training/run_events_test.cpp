#include "kernels/runtime/training/run_events.h"

#include <gtest/gtest.h>

#include "kernels/runtime/live/live_run.h"
#include "sim/program/traffic.h"
#include "tests/live/train.h"
#include "tests/support/event_reader.h"
#include "tests/support/scratch_folder.h"

namespace stepcast::live_test {
namespace {

TEST(RunEvents, HaveEveryStepWithWhatItSentAndWaitedFor) {
  TinyTraining tiny;
  tiny.plan.dp = tiny.plan.pp = 2;
  const Job job = lower(tiny.model, tiny.plan, tiny.training, tiny.traits);
  const CountingTask task(tiny.model.vocab_size, 7);
  const LiveOutcome outcome = run_live(
      job, {.platform = &kPlainLoops, .batches = &task, .steps = 3, .keeps_channels = true});
  ASSERT_EQ(outcome.failure, "");
  std::vector<const RankRecords*> ranks;
  for (const RankRecords& rank : outcome.ranks) ranks.push_back(&rank);
  const ScratchFolder folder;
  RunEvents events(folder.path("run"), job, 64);
  events.update(ranks);
  events.update(ranks);  // nothing new
  const std::vector<ReadEvent> read = read_events(folder.path("run"));
  ASSERT_EQ(read.size(), 3u);
  const std::vector<double> losses = outcome.losses(job);
  for (std::size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(read[i].step, static_cast<std::int64_t>(i) + 1);
    EXPECT_NEAR(read[i].scalars.at("loss"), losses[i], 1e-6);
    EXPECT_GT(read[i].scalars.at("step_time_s"), 0);
  }
  // Each of 4 microbatches: 1 sequence of 8 tokens of 16 numbers, once forward and once backward;
  // half of the ranks send each way.
  EXPECT_EQ(read[0].scalars.at("bytes_sent/pipeline transfers"), 4 * 8 * 16 * 4);
  // Two ranks exchange their halves twice.
  double gradients = 0;
  for (const Program& program : job.programs)
    for (const WeightTensor& weight : program.weights)
      gradients += 4 * static_cast<double>(weight.shape.elements()) / 2;
  EXPECT_EQ(read[0].scalars.at("bytes_sent/data-parallel communication"), gradients);
}

TEST(Traffic, OfARingAndOfMessages) {
  const Collective sum{.kind = CollectiveKind::kAllReduce, .size = Bytes(1000)};
  EXPECT_EQ(bytes_sent(sum, 1), 0);
  EXPECT_EQ(bytes_sent(sum, 4), 1500);  // 2 (n-1)/n S
  EXPECT_EQ(bytes_sent(Collective{.kind = CollectiveKind::kAllGather, .size = Bytes(1000)}, 4),
            750);
  EXPECT_EQ(bytes_sent(Send{.size = Bytes(7)}, 1), 7);
  EXPECT_EQ(bytes_sent(HostWait{}, 1), 0);
}

}  // namespace
}  // namespace stepcast::live_test
