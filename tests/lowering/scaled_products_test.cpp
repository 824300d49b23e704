// Tests programs with FP8 and FP4 GEMMs: their casts, saved tensors and communication.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/compute/scaled_numbers.h"
#include "sim/plan/stage_plan.h"
#include "sim/program/verify.h"
#include "tests/lowering/job_support.h"

namespace stepcast {
namespace {

using lowering_test::block_named;
using lowering_test::collective_bytes;
using lowering_test::kept_by_a_layer;
using lowering_test::resident;
using lowering_test::TinyJob;
using enum BufferCategory;

struct LowPrecisionJob : TinyJob {
  explicit LowPrecisionJob(ScaleRecipe recipe) {
    become_llama();
    training.precision = format_of(recipe).dtype;
    training.formats.recipe = recipe;
  }
  std::int64_t of_activation(std::int64_t columns) const {
    return scaled_size(format_of(training.formats.recipe), tokens(), columns, false).value();
  }
};

std::int64_t count_products(const Program& program, std::string_view block, Dtype dtype) {
  return std::ranges::count_if(block_named(program, block).ops, [&](const Op& op) {
    const auto* const compute = std::get_if<Compute>(&op.what);
    return compute && info(compute->kernel.kind).family == KernelFamily::kGemm &&
           compute->kernel.dtype == dtype;
  });
}

class EveryRecipe : public ::testing::TestWithParam<ScaleRecipe> {};

// In 16 bits, a layer saves the outputs of both norms and of the activation only for its GEMMs,
// whereas attention also needs its own output. In low precision, these four GEMM inputs are saved
// in quantized form.
TEST_P(EveryRecipe, InputsOfProductsAreKeptAsTheyWereCast) {
  const LowPrecisionJob low(GetParam());
  TinyJob plain = low;
  plain.training.precision = Dtype::kBf16;
  const std::int64_t h = low.model.hidden_size, ffn = low.model.ffn_hidden_size;
  const std::int64_t dropped = 2 * low.tokens() * (2 * h + ffn);
  EXPECT_EQ(kept_by_a_layer(low),
            kept_by_a_layer(plain) - dropped + 3 * low.of_activation(h) + low.of_activation(ffn));
}

TEST_P(EveryRecipe, ProgramsAreSoundUnderEveryParallelism) {
  for (const auto& [tp, sequence, pp, zero] :
       {std::tuple{1, false, 1, 0}, {2, false, 2, 1}, {4, true, 2, 1}, {1, false, 1, 3}}) {
    LowPrecisionJob low(GetParam());
    low.plan.tp = tp;
    low.plan.pp = pp;
    low.plan.sequence_parallel = sequence;
    low.plan.zero_stage = zero;
    low.plan.dp = 2;
    for (const Program& program : low.job(4).programs)
      EXPECT_EQ(verify(program), std::vector<std::string>{}) << program.name;
  }
}

// Four layers have four low-precision GEMMs each. The logits stay in 16 bits.
TEST_P(EveryRecipe, ProductsOfLayersAloneAreScaled) {
  LowPrecisionJob low(GetParam());
  const Dtype dtype = low.training.precision;
  const Program program = low.job().programs.front();
  EXPECT_EQ(count_products(program, "forward.chunk0", dtype), 16);
  EXPECT_EQ(count_products(program, "forward.chunk0", Dtype::kBf16), 1);
  EXPECT_EQ(count_products(program, "backward.chunk0", dtype), 32);
  low.training.formats.full_precision_layers = 1;
  EXPECT_EQ(count_products(low.job().programs.front(), "forward.chunk0", dtype), 8);
}

// Each weight has a row-wise and a column-wise quantized copy, since GEMMs read it along both axes.
TEST_P(EveryRecipe, WeightsAreKeptInBothDirections) {
  const LowPrecisionJob low(GetParam());
  TinyJob job = low, plain = low;
  plain.training.precision = Dtype::kBf16;
  const std::int64_t h = low.model.hidden_size, ffn = low.model.ffn_hidden_size;
  std::int64_t one = 0;
  for (const auto& [rows, columns] : {std::pair{3 * h, h}, {h, h}, {2 * ffn, h}, {h, ffn}})
    one += scaled_size(format_of(GetParam()), rows, columns, true).value();
  const std::int64_t all = resident(job.job().programs.front(), kParameters);
  EXPECT_EQ(all - resident(plain.job().programs.front(), kParameters), 4 * 2 * one);
  // Weights that are gathered in low precision need no 16-bit copy.
  job.training.formats.low_precision_gather = true;
  const std::int64_t numbers = 4 * (4 * h * h + 3 * h * ffn);
  EXPECT_EQ(resident(job.job().programs.front(), kParameters), all - 2 * numbers);
}

INSTANTIATE_TEST_SUITE_P(ScaledProducts, EveryRecipe,
                         ::testing::Values(ScaleRecipe::kDelayed, ScaleRecipe::kCurrent,
                                           ScaleRecipe::kBlockwise, ScaleRecipe::kMxfp8,
                                           ScaleRecipe::kNvfp4),
                         [](const auto& recipe) {
                           return std::string(format_of(recipe.param).name);
                         });

// The first rank has virtual stages of three layers and of one. Three layers of four GEMMs reduce
// two fp32 amax values for each GEMM in the forward pass: 96 bytes.
TEST(ScaledProducts, AmaxBuffersHoldTheLargestVirtualStage) {
  LowPrecisionJob low(ScaleRecipe::kDelayed);
  low.model.num_layers = 6;
  low.plan.tp = low.plan.pp = low.plan.virtual_stages = 2;
  low.plan.schedule = "interleaved";
  StagePlan stages;
  stages.layout = "Ettt|t|t|tL";
  stages.parts = read_layout(stages.layout);
  low.plan.stages = std::make_shared<const StagePlan>(stages);
  const Program program = low.job(4).programs.front();
  EXPECT_EQ(verify(program), std::vector<std::string>{});
  EXPECT_TRUE(std::ranges::any_of(program.buffers, [](const Buffer& buffer) {
    return buffer.name == "maxima" && buffer.size >= Bytes(96);
  }));
}

TEST(ScaledProducts, WeightsAreCastInTheFirstMicrobatch) {
  LowPrecisionJob low(ScaleRecipe::kMxfp8);
  const Program program = low.job(3).programs.front();
  const auto copies = [&](std::string_view block) {
    return std::ranges::count_if(block_named(program, block).ops, [](const Op& op) {
      const auto* const compute = std::get_if<Compute>(&op.what);
      return compute && compute->kernel.kind == KernelKind::kCopy;
    });
  };
  EXPECT_EQ(copies("forward.chunk0.first_microbatch"), copies("forward.chunk0") + 16);
  std::int64_t first = 0;
  for (const Call& call : program.calls)
    first += program.blocks[call.block].name == "forward.chunk0.first_microbatch" ? 1 : 0;
  EXPECT_EQ(first, 1);
}

// Sequence parallelism all-gathers two inputs per layer in 8 bits. Reductions stay in 16 bits.
TEST(ScaledProducts, SplitSequencesGatherEightBits) {
  LowPrecisionJob low(ScaleRecipe::kMxfp8);
  low.plan.tp = 4;
  low.plan.sequence_parallel = true;
  const Program program = low.job().programs.front();
  const auto bytes = [&](std::string_view block, CollectiveKind kind) {
    return collective_bytes(program, block, [&](const Op& op, const Collective& collective) {
      return op.origin.layer >= 0 && collective.kind == kind;
    });
  };
  const std::int64_t h = low.model.hidden_size;
  EXPECT_EQ(bytes("forward.chunk0", CollectiveKind::kAllGather), 4 * 2 * low.of_activation(h));
  EXPECT_EQ(bytes("forward.chunk0", CollectiveKind::kReduceScatter), 4 * 2 * 2 * low.tokens() * h);
  // Backward gathers both inputs again, and two gradients in row-wise and column-wise form.
  EXPECT_EQ(bytes("backward.chunk0", CollectiveKind::kAllGather),
            4 * (2 + 2 * 2) * low.of_activation(h));
}

// The layers' weights are all-gathered in one byte per element, and all other weights in two.
TEST(ScaledProducts, WeightsAreGatheredAsProductsReadThem) {
  LowPrecisionJob low(ScaleRecipe::kDelayed);
  low.plan.dp = 4;
  low.plan.zero_stage = 1;
  const auto gathered = [](const Program& program) {
    return collective_bytes(program, "update", [](const Op&, const Collective& collective) {
      return collective.kind == CollectiveKind::kAllGather;
    });
  };
  const std::int64_t plain = gathered(low.job().programs.front());
  low.training.formats.low_precision_gather = true;
  const std::int64_t h = low.model.hidden_size, ffn = low.model.ffn_hidden_size;
  const std::int64_t numbers = 4 * (4 * h * h + 3 * h * ffn), scales = 4 * 4 * 4;
  EXPECT_EQ(gathered(low.job().programs.front()), plain - numbers + scales);
}

TEST(LayerGraphs, AreLaunchedOnceForEachPassOfALayer) {
  TinyJob tiny;
  tiny.traits.layer_graphs = true;
  const Program program = tiny.job().programs.front();
  for (const char* block : {"forward.chunk0", "backward.chunk0"}) {
    std::int64_t launches = 0;
    for (const Op& op : block_named(program, block).ops) {
      const auto* const work = std::get_if<HostWork>(&op.what);
      launches += work && work->what == HostTask::kGraph ? 1 : 0;
      if (std::holds_alternative<Compute>(op.what)) {
        EXPECT_EQ(op.captured, op.origin.layer >= 0);
      }
    }
    EXPECT_EQ(launches, 4) << block;
  }
}

}  // namespace
}  // namespace stepcast
