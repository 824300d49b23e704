// Bytes and memory of techniques against figures worked out by hand.
#include <gtest/gtest.h>

#include "sim/program/channels.h"
#include "sim/program/verify.h"
#include "tests/lowering/job_support.h"

namespace stepcast {
namespace {

using lowering_test::left_by;
using lowering_test::resident;
using lowering_test::TinyJob;
using enum BufferCategory;
using enum CollectiveKind;

// ---- sharded weights ----

// Rajbhandari et al. 2020, figure 1: 16, 4 + 12 / d, 2 + 14 / d and 16 / d bytes per parameter.
TEST(SharedOutWeights, TakeThePublishedBytesPerParameter) {
  TinyJob tiny;
  tiny.traits.fp32_gradients = tiny.traits.fp32_grad_reduce = false;
  tiny.plan.dp = 8;
  const std::int64_t n = count_parameters(tiny.model).total;
  const std::int64_t batch = 2 * 4 * tiny.tokens() + 4 + 4;  // ids, labels, loss and norm
  const std::array<std::int64_t, 4> bytes = {16 * n, 4 * n + 12 * n / 8, 2 * n + 14 * n / 8,
                                             16 * n / 8};
  for (std::size_t stage = 0; stage < bytes.size(); ++stage) {
    tiny.plan.zero_stage = static_cast<std::int64_t>(stage);
    EXPECT_EQ(resident(tiny.job().programs.front()), bytes[stage] + batch) << stage;
  }
}

TinyJob llama_8b() {
  TinyJob job;
  job.become_llama();
  job.model.num_layers = 32;
  job.model.hidden_size = 4096;
  job.model.num_heads = 32;
  job.model.num_kv_heads = 8;
  job.model.head_dim = 128;
  job.model.ffn_hidden_size = 14336;
  job.model.vocab_size = 128'256;
  job.plan.micro_batch_size = 1;
  return job;
}

/// Bytes that each of 64 replicas sends to others in a step, but for the norm: an all-reduce sends
/// what a reduce-scatter and an all-gather send.
std::int64_t sent_to_replicas(const Program& program) {
  std::int64_t sum = 0;
  for (const Call& call : program.calls)
    for (const Op& op : program.blocks[call.block].ops)
      if (const auto* collective = std::get_if<Collective>(&op.what);
          collective && collective->channel == Channel::kData && collective->size > Bytes(4))
        sum += (collective->kind == kAllReduce ? 2 : 1) * collective->size.value();
  return sum / 64 * 63;
}

/// What Llama-3.1-8B sends on 64 ranks; its gradients are reduced in fp32 unless told otherwise.
std::int64_t sent_by_llama(std::int64_t zero_stage, std::int64_t microbatches,
                           bool fp32_reduce = true) {
  TinyJob job = llama_8b();
  job.plan.dp = 64;
  job.plan.zero_stage = zero_stage;
  job.traits.fp32_gradients = job.traits.fp32_grad_reduce = fp32_reduce;
  return sent_to_replicas(job.job(microbatches).programs.front());
}

// With N parameters and M microbatches, a rank sends 63/64 of these bytes: 2 x 4 N under DDP, 4 N +
// 2 N under Megatron-LM's distributed optimizer, M x 4 N + 2 N under ZeRO-2, and M (2 x 2 N + 4 N)
// under FSDP2, which gathers in bf16.
TEST(SharedOutWeights, TravelAsOftenAsTheyAreNeeded) {
  ASSERT_EQ(count_parameters(llama_8b().model).total, 8'030'261'248);
  EXPECT_EQ(sent_by_llama(0, 8), 63'238'307'328);
  EXPECT_EQ(sent_by_llama(1, 8), 47'428'730'496);
  EXPECT_EQ(sent_by_llama(1, 8, false), 31'619'153'664);
  EXPECT_EQ(sent_by_llama(2, 8), 268'762'806'144);
  EXPECT_EQ(sent_by_llama(3, 1), 63'238'307'328);
  EXPECT_EQ(sent_by_llama(3, 8), 505'906'458'624);
}

TEST(SharedOutWeights, AreGatheredLayerByLayer) {
  TinyJob job = llama_8b();
  job.plan.dp = 64;
  job.plan.zero_stage = 3;
  const Program program = job.job().programs.front();
  const auto count = [&](const char* block, CollectiveKind kind, std::int64_t bytes) {
    int found = 0;
    for (const Op& op : lowering_test::block_named(program, block).ops)
      if (const auto* collective = std::get_if<Collective>(&op.what))
        found += collective->kind == kind && collective->size.value() == bytes ? 1 : 0;
    return found;
  };
  EXPECT_EQ(count("forward.chunk0", kAllGather, 436'224'000), 32);
  EXPECT_EQ(count("backward.chunk0", kAllGather, 436'224'000), 32);
  EXPECT_EQ(count("backward.chunk0", kReduceScatter, 872'448'000), 32);
}

// ---- context parallelism ----

std::int64_t context_bytes(const Program& program, std::string_view block) {
  const auto row = std::ranges::find(program.channels, "context", &ChannelRow::name);
  const auto channel = static_cast<Channel>(row - program.channels.begin());
  return lowering_test::collective_bytes(
      program, block,
      [&](const Op&, const Collective& collective) { return collective.channel == channel; });
}

// 32,768 tokens on 8 ranks with 8 key heads of 128: a layer sends (cp - 1) 2 T / cp x 8 x 128 x 2
// bytes forward, and twice that backward, whatever the kind of context parallelism.
TEST(SharedSequences, SendTheirKeysAndValues) {
  TinyJob job = llama_8b();
  job.model.num_layers = 1;
  job.training.seq_len = 32'768;
  job.plan.cp = 8;
  const Program program = job.job().programs.front();
  EXPECT_EQ(context_bytes(program, "forward.chunk0") / 8 * 7, 117'440'512);
  EXPECT_EQ(context_bytes(program, "backward.chunk0") / 8 * 7, 2 * 117'440'512);
}

std::int64_t sent_in_a_ring(const Program& program, std::string_view block) {
  return lowering_test::collective_bytes(
      program, block, [](const Op&, const Collective& op) { return op.kind == kSendRecv; });
}

// In ring attention, every rank sends the same total, as messages of 16,777,216 bytes.
TEST(SharedSequences, SendAsMuchInARing) {
  TinyJob job = llama_8b();
  job.model.num_layers = 1;
  job.training.seq_len = 32'768;
  job.plan.cp = 8;
  job.plan.cp_exchange = ContextExchange::kRing;
  for (const Program& program : job.job().programs) {
    EXPECT_EQ(sent_in_a_ring(program, "forward.chunk0"), 117'440'512);
    EXPECT_EQ(sent_in_a_ring(program, "backward.chunk0"), 234'881'024);
  }
}

// Ulysses moves 4 N h / P elements per rank and layer without GQA (Jacobs et al. 2023). With 8 KV
// heads for 32 query heads, and without the rank's own share, it sends 73,400,320 bytes.
TEST(SharedSequences, SwapTokensForHeads) {
  TinyJob job = llama_8b();
  job.model.num_layers = 1;
  job.training.seq_len = 32'768;
  job.plan.cp = 8;
  job.plan.cp_exchange = ContextExchange::kUlysses;
  EXPECT_EQ(context_bytes(job.job().programs.front(), "forward.chunk0") / 8 * 7, 73'400'320);
  job.model.num_kv_heads = 32;
  const Program program = job.job().programs.front();
  EXPECT_EQ(context_bytes(program, "forward.chunk0"), 134'217'728);
  EXPECT_EQ(context_bytes(program, "backward.chunk0"), 134'217'728);
}

// ---- GEMMs overlapped with collectives ----

// With h = 8192, 8,192 tokens and 8 ranks, an all-gather of 134,217,728 bytes becomes 7 ring
// messages of 16,777,216 bytes. This applies to two GEMMs in each of forward and backward.
TEST(OverlappedProducts, SendTheSameInParts) {
  TinyJob job;
  job.become_llama();
  job.model.num_layers = 1;
  job.model.hidden_size = 8192;
  job.model.num_heads = job.model.num_kv_heads = 64;
  job.model.head_dim = 128;
  job.model.ffn_hidden_size = 28'672;
  job.plan.micro_batch_size = 1;
  job.training.seq_len = 8192;
  job.plan.tp = 8;
  job.plan.sequence_parallel = true;
  job.plan.tp_overlap = TensorOverlap::kRing;
  ASSERT_EQ(verify(job.job()), std::vector<std::string>{});
  const Program program = job.job().programs.front();
  for (const char* block : {"forward.chunk0", "backward.chunk0"}) {
    int messages = 0;
    for (const Op& op : lowering_test::block_named(program, block).ops)
      if (const auto* collective = std::get_if<Collective>(&op.what);
          collective && collective->kind == kSendRecv) {
        EXPECT_EQ(collective->size.value(), 16'777'216);
        ++messages;
      }
    EXPECT_EQ(messages, 2 * 7) << block;
  }
  // Outputs are scattered in quarters.
  const std::int64_t scattered = lowering_test::collective_bytes(
      program, "forward.chunk0", [](const Op& op, const Collective& collective) {
        return collective.kind == kReduceScatter && op.origin.layer >= 0;
      });
  EXPECT_EQ(scattered, 2 * 134'217'728);
}

TEST(SharedSequences, DivideTheActivationsAndNotTheWeights) {
  TinyJob job;
  job.become_llama();
  const Program whole = job.job().programs.front();
  job.plan.cp = 4;
  const Job shared = job.job();
  ASSERT_EQ(shared.programs.size(), 4u);
  for (const Program& program : shared.programs) {
    EXPECT_EQ(resident(program, kParameters), resident(whole, kParameters));
    EXPECT_EQ(4 * left_by(program, "forward.chunk0", kActivations),
              left_by(whole, "forward.chunk0", kActivations));
  }
}

// ---- split backward passes ----

// The deferred weight gradients need the GEMMs' inputs, of 2, 2, 2 and 8 h bytes per token, and
// their output gradients, of 6, 2, 8 and 2 h (Li et al., Colossal-AI's model of ZB).
TEST(SplitBackward, KeepsThirtyTwoBytesPerTokenAndHiddenUnit) {
  const auto kept = [](std::int64_t layers) {
    TinyJob tiny;
    tiny.model.num_layers = layers;
    tiny.plan.pp = 2;
    tiny.plan.schedule = "zb_h1";
    const Program program = tiny.job().programs.front();
    std::int64_t sum = 0;
    for (const char* block : {"forward.chunk0", "backward.chunk0"})
      for (const BufferCategory category : {kActivations, kCommunication, kWorkspace})
        sum += left_by(program, block, category);
    return sum;
  };
  const TinyJob tiny;
  EXPECT_EQ(kept(4) - kept(2), 32 * tiny.tokens() * tiny.model.hidden_size);
}

}  // namespace
}  // namespace stepcast
