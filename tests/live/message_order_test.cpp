#include "kernels/runtime/live/message_order.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>

#include "kernels/runtime/live/step_plan.h"
#include "sim/program/channels.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

using Postponed = std::vector<std::vector<PostponedSend>>;

struct Schedule {
  const char* name;
  std::int64_t chunks;
};
constexpr Schedule kSchedules[] = {{"gpipe", 1},       {"one_f_one_b", 1}, {"interleaved", 2},
                                   {"interleaved", 3}, {"zb_h1", 1},       {"zb_h2", 1},
                                   {"zb_v", 2},        {"dualpipe_v", 2},  {"dualpipe", 1}};

Job pipeline_job(const Schedule& schedule, std::int64_t stages, std::int64_t microbatches,
                 bool overlaps = true) {
  TinyTraining tiny;
  tiny.become_llama();
  tiny.model.num_layers = stages * schedule.chunks;
  tiny.plan.pp = stages;
  tiny.plan.schedule = schedule.name;
  tiny.plan.virtual_stages = schedule.chunks;
  tiny.training.global_batch_size = microbatches;
  tiny.traits.p2p_overlap = overlaps;
  return lower(tiny.model, tiny.plan, tiny.training, tiny.traits);
}

std::vector<const Op*> ops_of(const Program& program) {
  std::vector<const Op*> ops;
  for (const Call& call : program.calls)
    for (const Op& op : program.blocks[call.block].ops) ops.push_back(&op);
  return ops;
}

/// Returns the channels of a rank's transfers, in the order of their issue.
std::deque<Channel> issued_transfers(const Program& program,
                                     const std::vector<PostponedSend>& postponed) {
  const std::vector<const Op*> ops = ops_of(program);
  std::deque<Channel> transfers;
  for (std::uint32_t i = 0; i < ops.size(); ++i) {
    const auto channel = channel_of(ops[i]->what);
    if (channel && std::ranges::count(postponed, i, &PostponedSend::op) == 0)
      transfers.push_back(*channel);
    for (const PostponedSend& send : postponed)
      if (send.after == i) transfers.push_back(std::get<Send>(ops[send.op]->what).channel);
  }
  return transfers;
}

/// Returns whether all ranks get to the end if every transfer blocks its rank until all of its
/// participants are in it.
bool ends_when_transfers_block(const Job& job, const Postponed& postponed) {
  std::vector<std::deque<Channel>> left;
  for (Rank rank = 0; rank < job.ranks.size(); ++rank)
    left.push_back(issued_transfers(job.programs[job.ranks[rank].program], postponed[rank]));
  for (bool has_moved = true; std::exchange(has_moved, false);)
    for (Rank rank = 0; rank < job.ranks.size(); ++rank) {
      if (left[rank].empty()) continue;
      const Channel channel = left[rank].front();
      const ChannelRow& row = row_of(job.programs[job.ranks[rank].program], channel);
      const std::uint32_t other = job.ranks[rank].at(channel);
      const std::vector<Rank> participants =
          row.kind == ChannelKind::kGroup ? job.groups[other].ranks : std::vector{rank, other};
      const auto has_arrived = [&](Rank member) {
        return member == rank || (!left[member].empty() && left[member].front() == row.meets);
      };
      if (!std::ranges::all_of(participants, has_arrived)) continue;
      for (const Rank member : participants) left[member].pop_front();
      has_moved = true;
    }
  return std::ranges::all_of(left, [](const auto& transfers) { return transfers.empty(); });
}

TEST(MessageOrder, EveryScheduleEndsWhenTransfersBlock) {
  for (const Schedule& schedule : kSchedules)
    for (const std::int64_t stages : {2, 4, 6, 8})
      for (const std::int64_t microbatches : {2 * stages, 3 * stages})
        for (const bool overlaps : {false, true}) {
          const Job job = pipeline_job(schedule, stages, microbatches, overlaps);
          EXPECT_TRUE(ends_when_transfers_block(job, find_postponed_sends(job)))
              << schedule.name << ", " << stages << " stages, " << microbatches << " microbatches";
        }
}

TEST(MessageOrder, ProgramOrderDeadlocksWhenTransfersBlock) {
  EXPECT_FALSE(ends_when_transfers_block(pipeline_job({"one_f_one_b", 1}, 2, 4), Postponed(2)));
}

TEST(MessageOrder, GPipePostponesNothing) {
  EXPECT_EQ(find_postponed_sends(pipeline_job({"gpipe", 1}, 4, 8)), Postponed(4));
}

// The send only changes places with the receive that follows it.
TEST(MessageOrder, OneFOneBPostponesNoSendPastAKernel) {
  const Job job = pipeline_job({"one_f_one_b", 1}, 4, 8);
  const Postponed postponed = find_postponed_sends(job);
  EXPECT_NE(postponed, Postponed(4));
  for (Rank rank = 0; rank < job.ranks.size(); ++rank) {
    const std::vector<const Op*> ops = ops_of(job.programs[job.ranks[rank].program]);
    for (const PostponedSend& send : postponed[rank])
      for (std::uint32_t i = send.op; i < send.after; ++i)
        EXPECT_FALSE(std::holds_alternative<Compute>(ops[i]->what)) << "rank " << rank;
  }
}

// A stream wait issued before its event is recorded would wait for the previous step's event, and
// would not protect the buffer.
TEST(MessageOrder, MemoryWaitsReferToSendsThatAreIssued) {
  for (const Schedule& schedule : kSchedules) {
    const Job job = pipeline_job(schedule, 4, 12);
    const Postponed postponed = find_postponed_sends(job);
    for (Rank rank = 0; rank < job.ranks.size(); ++rank) {
      const StepPlan plan = plan_step(job.programs[job.ranks[rank].program], postponed[rank]);
      for (const OpMark& wait : plan.wait_before) {
        const std::uint32_t op = std::ranges::find(plan.set_after, wait.mark, &OpMark::mark)->op;
        const auto send = std::ranges::find(postponed[rank], op, &PostponedSend::op);
        EXPECT_LT(send == postponed[rank].end() ? op : send->after, wait.op) << schedule.name;
      }
    }
  }
}

TEST(MessageOrder, ReceivesThatWaitInACycleAreRejected) {
  Job job = pipeline_job({"gpipe", 1}, 2, 2);
  std::ranges::reverse(job.programs[job.ranks[0].program].calls);
  EXPECT_THROW(find_postponed_sends(job), Error);
}

}  // namespace
}  // namespace stepcast::live_test
