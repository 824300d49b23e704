// Tests expert parallelism: communication volume, saved activations and gradient groups.
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <utility>

#include "sim/memory/memory.h"
#include "sim/plan/expert_load.h"
#include "sim/program/text.h"
#include "sim/program/verify.h"
#include "tests/lowering/job_support.h"

namespace stepcast {
namespace {

using lowering_test::block_named;
using lowering_test::collective_bytes;
using lowering_test::left_by;
using lowering_test::resident;
using lowering_test::TinyJob;
using enum CollectiveKind;

/// Sizes of the collectives over the channel of that name.
std::int64_t bytes_over(const Program& program, std::string_view block, std::string_view channel,
                        CollectiveKind kind) {
  return collective_bytes(program, block, [&](const Op&, const Collective& collective) {
    return collective.kind == kind &&
           program.channels[static_cast<std::size_t>(collective.channel)].name == channel;
  });
}

void add_experts(TinyJob& tiny) {
  tiny.become_llama();
  tiny.model.experts = {.count = 8, .per_token = 2, .ffn_hidden_size = 256};
}

void expect_sound(const Job& job) {
  const std::vector<std::string> findings = verify(job);
  EXPECT_TRUE(findings.empty()) << findings.front();
}

/// A layer of Qwen3-30B-A3B on 16 ranks with 4,096 tokens each.
TinyJob qwen3() {
  TinyJob tiny;
  tiny.become_llama();
  tiny.model.num_layers = 1;
  tiny.model.hidden_size = 2048;
  tiny.model.num_heads = 32;
  tiny.model.num_kv_heads = 4;
  tiny.model.head_dim = 128;
  tiny.model.experts = {.count = 128, .per_token = 8, .ffn_hidden_size = 768};
  tiny.training.seq_len = 4096;
  tiny.plan.micro_batch_size = 1;
  tiny.plan.dp = tiny.plan.experts.ranks = 16;
  return tiny;
}

// Dispatch and combine each move 4,096 * 8 rows of 2,048 bf16 elements, in both passes. Each of a
// rank's 8 experts gets 4,096 rows.
TEST(ExpertParallel, BytesOfQwen3OnSixteenRanks) {
  const Job job = qwen3().job();
  expect_sound(job);
  const Program& program = job.programs.front();
  for (const char* block : {"forward.chunk0", "backward.chunk0"})
    EXPECT_EQ(bytes_over(program, block, "experts", kAllToAll), 2 * 134'217'728);
  int products = 0;
  for (const Op& op : block_named(program, "forward.chunk0").ops)
    if (const auto* compute = std::get_if<Compute>(&op.what);
        compute && compute->kernel.dims[3] == 8 &&
        info(compute->kernel.kind).family == KernelFamily::kGemm) {
      EXPECT_EQ(compute->kernel.dims[0], 4096);
      ++products;
    }
  EXPECT_EQ(products, 2);
}

// With DeepEP's dispatch, a token reaches on average 6.597 of 16 ranks and 1.994 of 2 nodes.
TEST(ExpertParallel, ByNodeATokenTravelsOnceToEachNodeAndRank) {
  TinyJob tiny = qwen3();
  tiny.plan.experts.dispatcher = ExpertPlan::Dispatcher::kByNode;
  tiny.plan.experts.node_gpus = 8;
  const Job job = tiny.job();
  expect_sound(job);
  const Program& program = job.programs.front();
  const double tokens = 4096.0 * 2048 * 2;  // bytes
  for (const char* block : {"forward.chunk0", "backward.chunk0"}) {
    const auto copies = [&](const char* channel) {
      return static_cast<double>(bytes_over(program, block, channel, kAllToAll)) / tokens / 2;
    };
    EXPECT_NEAR(copies("experts.near"), 6.597, 0.003);
    EXPECT_NEAR(copies("experts.far"), 1.994, 0.001);
  }
}

// All tokens are all-gathered, with the slots and routing weights of their 8 experts, and the
// results are reduce-scattered.
TEST(ExpertParallel, GatheredTokensAreSixteenTimesAsMany) {
  TinyJob tiny = qwen3();
  tiny.plan.experts.dispatcher = ExpertPlan::Dispatcher::kAllGather;
  const Job job = tiny.job();
  expect_sound(job);
  const Program& program = job.programs.front();
  const std::int64_t tokens = 16LL * 4096 * 2048 * 2, choices = 16LL * 4096 * 8 * 4;
  EXPECT_EQ(bytes_over(program, "forward.chunk0", "experts", kAllGather), tokens + 2 * choices);
  EXPECT_EQ(bytes_over(program, "forward.chunk0", "experts", kReduceScatter), tokens);
  EXPECT_EQ(bytes_over(program, "backward.chunk0", "experts", kAllGather), tokens);
  EXPECT_EQ(bytes_over(program, "backward.chunk0", "experts", kReduceScatter), tokens + choices);
}

// Expert gradients are reduced over the ranks that hold the same experts, and other gradients over
// all replicas. Each rank holds 1 / ep of the experts.
TEST(ExpertParallel, GradientsOfExpertsHaveTheirOwnGroup) {
  TinyJob tiny;
  add_experts(tiny);
  const std::int64_t experts = 4LL * 8 * 3 * 128 * 256;  // layers, experts, matrices
  const std::int64_t all = count_parameters(tiny.model).total;
  tiny.plan.dp = 8;
  tiny.plan.experts.ranks = 4;
  const Job job = tiny.job();
  expect_sound(job);
  const Program& program = job.programs.front();
  EXPECT_EQ(resident(program, BufferCategory::kParameters), 2 * (all - experts + experts / 4));
  EXPECT_EQ(bytes_over(program, "update", "data", kAllReduce), 4 * (all - experts));
  EXPECT_EQ(bytes_over(program, "update", "experts.data", kAllReduce), experts);
}

TEST(ExpertParallel, WithOneCopyOfTheExpertsTheirGradientsAreNotReduced) {
  TinyJob tiny;
  add_experts(tiny);
  tiny.plan.dp = tiny.plan.experts.ranks = 4;
  const Job job = tiny.job();
  expect_sound(job);
  for (const ChannelRow& channel : job.programs.front().channels)
    EXPECT_NE(channel.name, "experts.data");
}

// The optimizer state has 12 bytes per parameter. ZeRO-1 shards it over 8 ranks for dense weights,
// and for experts over the 2 ranks that hold the same ones.
TEST(ExpertParallel, ZeroSharesOutTheStateOfExpertsAmongTheirCopies) {
  TinyJob tiny;
  add_experts(tiny);
  const std::int64_t experts = 4LL * 8 * 3 * 128 * 256;
  const std::int64_t dense = count_parameters(tiny.model).total - experts;
  tiny.plan.dp = 8;
  tiny.plan.experts.ranks = 4;
  tiny.plan.zero_stage = 1;
  for (const bool at_start : {false, true}) {
    tiny.plan.replicas.overlap_param_gather = at_start;
    const Job job = tiny.job();
    expect_sound(job);
    const Program& program = job.programs.front();
    EXPECT_EQ(resident(program, BufferCategory::kOptimizerState),
              12 * (dense / 8 + experts / 4 / 2));
    EXPECT_EQ(bytes_over(program, at_start ? "gather" : "update", "experts.data", kAllGather),
              2 * experts / 4);
  }
}

// What a layer keeps for each token, in bytes: two norms' inputs and outputs, queries, keys and
// values twice, attention's result and its sums; the logits of 8 experts, weights and slots of two;
// and for each of the two experts a row in, two halves of the inner width, the activation, and a
// row out.
TEST(ExpertParallel, ALayerKeepsTheRowsOfItsExperts) {
  TinyJob tiny;
  add_experts(tiny);
  const auto kept = [&](std::int64_t layers) {
    tiny.model.num_layers = layers;
    return left_by(tiny.job().programs.front(), "forward.chunk0", BufferCategory::kActivations);
  };
  const std::int64_t h = 128, f = 256, k = 2;
  const std::int64_t attention = 2 * (4 * h + 2 * 3 * h + h) + 4 * 8;
  const std::int64_t routing = 2 * 8 + 8 * k, rows = 2 * k * (h + 2 * f + f + h);
  EXPECT_EQ(kept(2) - kept(1), tiny.tokens() * (attention + routing + rows));
  const std::int64_t alone = kept(2) - kept(1);
  tiny.plan.dp = tiny.plan.experts.ranks = 4;
  EXPECT_EQ(kept(2) - kept(1), alone);  // A rank receives as many rows as it sends.
}

/// Kernels between the begin of the first all_to_all and the wait for it.
int beside_dispatch(const Program& program, std::string_view block) {
  int kernels = 0;
  EventId awaited = kNone;
  for (const Op& op : block_named(program, block).ops) {
    if (awaited == kNone) {
      const auto* const collective = std::get_if<Collective>(&op.what);
      if (collective && collective->kind == kAllToAll) awaited = op.signals;
      continue;
    }
    if (!std::holds_alternative<Compute>(op.what)) continue;
    if (std::ranges::find(op.waits_for, awaited) != op.waits_for.end()) break;
    ++kernels;
  }
  return kernels;
}

// The dispatch overlaps the shared expert's up projection and activation in the forward pass, and
// the gradients of its down projection in the backward pass.
TEST(ExpertParallel, SharedExpertsWorkWhileRowsTravel) {
  TinyJob tiny;
  add_experts(tiny);
  tiny.model.num_layers = 1;
  tiny.model.experts.shared_ffn_hidden_size = 64;
  tiny.plan.dp = tiny.plan.experts.ranks = 4;
  for (const bool overlaps : {false, true}) {
    tiny.plan.experts.shared_overlap = overlaps;
    const Job job = tiny.job();
    expect_sound(job);
    for (const char* block : {"forward.chunk0", "backward.chunk0"})
      EXPECT_EQ(beside_dispatch(job.programs.front(), block), overlaps ? 2 : 0) << block;
  }
}

/// Kernels that run between the begin of an all_to_all and the wait for it, over the whole step.
int kernels_while_tokens_travel(const Program& program) {
  std::set<std::pair<EventId, std::uint32_t>> travel;
  int beside = 0;
  for (const Call& call : program.calls)
    for (const Op& op : program.blocks[call.block].ops) {
      for (const EventId event : op.waits_for)
        if (op.stream == Stream::kCompute) travel.erase({event, call.microbatch});
      if (std::holds_alternative<Compute>(op.what) && !travel.empty()) ++beside;
      const auto* const collective = std::get_if<Collective>(&op.what);
      if (collective && collective->kind == kAllToAll) travel.insert({op.signals, call.microbatch});
    }
  return beside;
}

TEST(ExpertParallel, AnotherMicrobatchWorksWhileTokensTravel) {
  TinyJob tiny;
  add_experts(tiny);
  tiny.model.num_layers = 4;
  tiny.plan.dp = tiny.plan.experts.ranks = 4;
  EXPECT_EQ(kernels_while_tokens_travel(tiny.job(4).programs.front()), 0);
  tiny.plan.experts.overlap = true;
  const Job alone = tiny.job(4);
  expect_sound(alone);
  EXPECT_GT(kernels_while_tokens_travel(alone.programs.front()), 0);
  tiny.plan.pp = 2;
  for (const char* schedule : {"interleaved", "dualpipe", "dualpipe_v"})
    for (const auto dispatcher :
         {ExpertPlan::Dispatcher::kAllToAll, ExpertPlan::Dispatcher::kByNode})
      for (const Recompute recompute : {Recompute::kNone, Recompute::kFull}) {
        tiny.plan.schedule = schedule;
        tiny.plan.virtual_stages = tiny.plan.schedule == "dualpipe" ? 1 : 2;
        tiny.plan.experts.dispatcher = dispatcher;
        tiny.plan.experts.node_gpus = 2;
        tiny.plan.recompute = recompute;
        SCOPED_TRACE(to_text(tiny.plan));
        const Job job = tiny.job(4);
        expect_sound(job);
        for (const Program& program : job.programs)
          EXPECT_GT(kernels_while_tokens_travel(program), 0);
      }
}

struct Grid {
  std::int64_t tp, cp, dp, pp, ep, etp;
};

TEST(ExpertParallel, ProgramsOfAllGridsAreSound) {
  for (const Grid& grid : {Grid{1, 1, 4, 1, 2, 0}, Grid{2, 1, 2, 1, 1, 0}, Grid{2, 1, 2, 1, 2, 0},
                           Grid{2, 1, 2, 1, 4, 1}, Grid{4, 1, 1, 1, 2, 2}, Grid{2, 1, 4, 2, 2, 1},
                           Grid{1, 2, 2, 2, 4, 0}, Grid{2, 1, 1, 2, 1, 1}})
    for (const std::int64_t zero : {0, 1})
      for (const bool overlaps : {false, true}) {
        TinyJob tiny;
        add_experts(tiny);
        tiny.model.experts.shared_ffn_hidden_size = 64;
        tiny.model.experts.dense_layers = 1;
        tiny.plan.tp = grid.tp;
        tiny.plan.cp = grid.cp;
        tiny.plan.dp = grid.dp;
        tiny.plan.pp = grid.pp;
        tiny.plan.experts = {.ranks = grid.ep, .tensor_ranks = grid.etp};
        tiny.plan.sequence_parallel = grid.tp > 1;
        tiny.plan.zero_stage = zero;
        tiny.plan.overlap_grad_reduce = overlaps;
        tiny.plan.recompute = overlaps ? Recompute::kFull : Recompute::kNone;
        SCOPED_TRACE(to_text(tiny.plan));
        expect_sound(tiny.job(2));
      }
}

std::string text_of(TinyJob& tiny) { return to_text(tiny.job().programs.front()); }

TEST(ExpertLoad, AnEvenOneChangesNothing) {
  TinyJob tiny;
  add_experts(tiny);
  tiny.plan.dp = tiny.plan.experts.ranks = 4;
  const std::string without = text_of(tiny);
  tiny.training.expert_load = std::make_shared<const ExpertLoad>(ExpertLoad{.seed = 3});
  EXPECT_EQ(text_of(tiny), without);
}

// The first of four ranks holds experts 0 and 1 of 8, with (3 + 2) / 2 times the mean load. The
// rows that it receives, computes and returns grow by that factor. The rows that it dispatches do
// not.
TEST(ExpertLoad, TheFullestRankCounts) {
  TinyJob tiny;
  add_experts(tiny);
  tiny.plan.dp = tiny.plan.experts.ranks = 4;
  const Program even = tiny.job().programs.front();
  tiny.training.expert_load =
      std::make_shared<const ExpertLoad>(ExpertLoad{.tokens = {300, 200, 0, 0, 100, 50, 50, 100}});
  const Job job = tiny.job();
  expect_sound(job);
  const Program& uneven = job.programs.front();
  for (const char* block : {"forward.chunk0", "backward.chunk0"})
    EXPECT_EQ(2 * bytes_over(uneven, block, "experts", kAllToAll),
              5 * bytes_over(even, block, "experts", kAllToAll));
  const auto sum = [](const Program& program, KernelKind kind, std::size_t dim) {
    std::int64_t rows = 0;
    for (const Op& op : block_named(program, "forward.chunk0").ops)
      if (const auto* compute = std::get_if<Compute>(&op.what);
          compute && compute->kernel.kind == kind && compute->kernel.dims[3] > 1)
        rows += compute->kernel.dims[dim];
    return rows;
  };
  EXPECT_EQ(2 * sum(uneven, KernelKind::kGemmForward, 0),
            5 * sum(even, KernelKind::kGemmForward, 0));
  EXPECT_EQ(sum(uneven, KernelKind::kPermuteForward, 3), sum(even, KernelKind::kPermuteForward, 3));
  EXPECT_GT(walk_memory(uneven).total, walk_memory(even).total);
}

TEST(DroplessRouting, LeavesNoScheduleWaitingForEver) {
  for (const Schedule& schedule : schedule_table()) {
    SCOPED_TRACE(schedule.name);
    TinyJob tiny;
    add_experts(tiny);
    tiny.model.num_layers = 16;
    tiny.plan.pp = 8;
    tiny.plan.dp = tiny.plan.experts.ranks = 2;
    tiny.plan.schedule = schedule.name;
    tiny.plan.virtual_stages =
        schedule.name == "interleaved" || schedule.name.ends_with("_v") ? 2 : 1;
    tiny.plan.recompute = Recompute::kFull;
    expect_sound(tiny.job(32));
  }
}

TEST(SharedOutExperts, AreGatheredFromTheRanksThatHaveTheSameOnes) {
  TinyJob tiny;
  add_experts(tiny);
  tiny.plan.dp = 4;
  tiny.plan.experts.ranks = 2;
  tiny.plan.zero_stage = 3;
  const Job job = tiny.job();
  expect_sound(job);
  // A rank has four experts a layer, each of three matrices in 16 bits.
  const std::int64_t bytes = tiny.model.num_layers * 4 * 3 * tiny.model.hidden_size * 256 * 2;
  for (const char* block : {"forward.chunk0", "backward.chunk0"})
    EXPECT_EQ(bytes_over(job.programs.front(), block, "experts.data", kAllGather), bytes);
}

}  // namespace
}  // namespace stepcast
