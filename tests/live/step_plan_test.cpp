#include "kernels/runtime/live/step_plan.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "sim/program/builder.h"

namespace stepcast {
namespace {

/// A buffer that a message reads on a stream of its own, and one that comes to lie in its place.
struct Reuse {
  ProgramBuilder builder{"p", 1};
  BufferId sent = builder.buffer("sent", Bytes(600), Dtype::kFp32, BufferCategory::kActivations);
  BufferId next = builder.buffer("next", Bytes(600), Dtype::kFp32, BufferCategory::kActivations);
  EventId done = builder.event("sent.done");

  /// The memory of its messages is not kept, as that of a pipeline's is.
  Channel to_peer = builder.channel(
      {.name = "peer", .kind = ChannelKind::kSend, .report_key = "peer", .report_line = "peer"});

  void send(ProgramBuilder::Order order) {
    builder.send(Stream::kSendNext, {.channel = to_peer, .size = Bytes(600), .buffer = sent},
                 order);
  }
  void send_to_next_stage(BufferId buffer) {
    builder.send(Stream::kSendNext,
                 {.channel = Channel::kSendNext, .size = Bytes(600), .buffer = buffer}, {});
  }
  /// Some kernel that writes the buffer.
  void write(BufferId buffer, ProgramBuilder::Order order = {}) {
    builder.compute(Kernel{.kind = KernelKind::kCopy}, {}, {buffer}, order);
  }
  StepPlan plan(const std::vector<PostponedSend>& postponed = {}) {
    builder.call(0, 0);
    return plan_step(std::move(builder).finish(), postponed);
  }
};

TEST(StepPlan, WhoComesToLieInAPlaceWaitsForTheLastOneAtWorkThere) {
  Reuse reuse;
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);  // op 0
  reuse.write(reuse.sent);          // 1
  reuse.send({});                   // 2
  reuse.builder.free(reuse.sent);   // 3
  reuse.builder.alloc(reuse.next);  // 4
  reuse.write(reuse.next);          // 5
  reuse.builder.free(reuse.next);
  const StepPlan plan = reuse.plan();
  EXPECT_EQ(plan.offsets, (std::vector<std::int64_t>{0, 0}));
  EXPECT_EQ(plan.arena_size, Bytes(1024));
  ASSERT_EQ(plan.set_after.size(), 1u);
  EXPECT_EQ(plan.set_after[0].op, 2u);
  EXPECT_EQ(plan.wait_before, (std::vector<OpMark>{{.op = 5, .mark = plan.set_after[0].mark}}));
  EXPECT_GE(plan.set_after[0].mark, 1u);  // 0 is the event's
}

TEST(StepPlan, AReceiveDoesNotWaitForTheMemoryOfTheSendBeforeIt) {
  Reuse reuse;
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);
  reuse.send_to_next_stage(reuse.sent);
  reuse.builder.free(reuse.sent);
  reuse.builder.alloc(reuse.next);
  reuse.builder.recv(Stream::kRecvNext,
                     {.channel = Channel::kRecvNext, .size = Bytes(600), .buffer = reuse.next}, {});
  reuse.builder.free(reuse.next);
  const StepPlan plan = reuse.plan();
  EXPECT_EQ(plan.offsets, (std::vector<std::int64_t>{0, 1024}));
  EXPECT_TRUE(plan.wait_before.empty());
}

TEST(StepPlan, APipelineMessageKeepsItsMemoryUntilTheNextOne) {
  Reuse reuse;
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);
  reuse.write(reuse.sent);
  reuse.send_to_next_stage(reuse.sent);  // op 2 of 4
  reuse.builder.free(reuse.sent);
  for (int call = 0; call < 2; ++call) reuse.builder.call(0, 0);
  const StepPlan plan = reuse.plan();  // the third call
  EXPECT_EQ(plan.offsets, (std::vector<std::int64_t>{0, 1024, 0}));
  // The first op that waits for memory is the third write, and it waits for the first send.
  ASSERT_FALSE(plan.wait_before.empty());
  EXPECT_EQ(plan.wait_before[0].op, 9u);
  EXPECT_EQ(std::ranges::find(plan.set_after, plan.wait_before[0].mark, &OpMark::mark)->op, 2u);
}

TEST(StepPlan, APostponedSendKeepsItsMemoryUntilItIsIssued) {
  Reuse reuse;
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);
  reuse.send({.signals = reuse.done});  // op 1
  // This wait comes before the send, and must not count as a wait for it.
  reuse.builder.free(reuse.sent, Stream::kCompute, {.waits_for = {reuse.done}});
  reuse.builder.alloc(reuse.next);
  reuse.write(reuse.next);  // op 4
  reuse.builder.free(reuse.next);
  reuse.builder.alloc(reuse.next);
  reuse.write(reuse.next);  // op 7
  reuse.builder.free(reuse.next);
  const StepPlan plan = reuse.plan({{.op = 1, .after = 4}});
  EXPECT_EQ(plan.offsets, (std::vector<std::int64_t>{0, 1024, 0}));
  ASSERT_EQ(plan.set_after.size(), 1u);
  EXPECT_EQ(plan.set_after[0].op, 1u);
  EXPECT_EQ(plan.wait_before, (std::vector<OpMark>{{.op = 7, .mark = plan.set_after[0].mark}}));
}

TEST(StepPlan, NothingIsAddedWhereAnEventSaysSo) {
  Reuse reuse;
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);
  reuse.send({.signals = reuse.done});
  reuse.builder.free(reuse.sent, Stream::kCompute, {.waits_for = {reuse.done}});
  reuse.builder.alloc(reuse.next);
  reuse.write(reuse.next);
  reuse.builder.free(reuse.next);
  EXPECT_TRUE(reuse.plan().wait_before.empty());
}

TEST(StepPlan, NothingIsAddedWhereTheHostHasWaited) {
  Reuse reuse;
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);
  reuse.send({});
  reuse.builder.free(reuse.sent);
  reuse.builder.host_wait(Stream::kSendNext);
  reuse.builder.alloc(reuse.next);
  reuse.write(reuse.next);
  reuse.builder.free(reuse.next);
  EXPECT_TRUE(reuse.plan().wait_before.empty());
}

// The sender is still at work when the second buffer, which nobody touches, is given back, too.
TEST(StepPlan, AWaitThatNobodyMadeIsHandedOn) {
  Reuse reuse;
  const BufferId third =
      reuse.builder.buffer("third", Bytes(512), Dtype::kFp32, BufferCategory::kActivations);
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);
  reuse.send({});  // op 1
  reuse.builder.free(reuse.sent);
  reuse.builder.alloc(reuse.next);
  reuse.builder.free(reuse.next);
  reuse.builder.alloc(third);
  reuse.write(third);  // op 6
  reuse.builder.free(third);
  const StepPlan plan = reuse.plan();
  ASSERT_EQ(plan.wait_before.size(), 1u);
  EXPECT_EQ(plan.set_after[0].op, 1u);
  EXPECT_EQ(plan.wait_before[0].op, 6u);
}

TEST(StepPlan, OffloadedBuffersTakeNoDeviceMemory) {
  Reuse reuse;
  reuse.builder.put_on_host(reuse.next);
  reuse.builder.begin_block("b");
  reuse.builder.alloc(reuse.sent);
  reuse.builder.alloc(reuse.next);
  reuse.builder.free(reuse.sent);
  reuse.builder.free(reuse.next);
  const StepPlan plan = reuse.plan();
  EXPECT_EQ(plan.offsets, (std::vector<std::int64_t>{0, 0}));
  EXPECT_EQ(plan.arena_size, Bytes(1024));
  EXPECT_EQ(plan.host_arena_size, Bytes(ArenaPlacement::rounded(Bytes(600))));
}

TEST(StepPlan, InstancesOfEventsHaveMarksOfTheirOwn) {
  ProgramBuilder builder("p", 3);
  const EventId each = builder.event("each"), once = builder.event("once", Scope::kStep);
  const Program program = std::move(builder).finish();
  const StepPlan plan = plan_step(program);
  EXPECT_EQ(plan.mark_of(program, each, 2), 2u);
  EXPECT_EQ(plan.mark_of(program, once, 2), 3u);
}

}  // namespace
}  // namespace stepcast
