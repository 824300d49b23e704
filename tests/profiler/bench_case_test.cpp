#include "kernels/profiler/bench_case.h"

#include <gtest/gtest.h>

#include "kernels/profiler/bench_placement.h"
#include "sim/stepcast.h"
#include "tests/live/train.h"

namespace stepcast {
namespace {

const BenchCase& adam_of(const std::vector<BenchCase>& cases) {
  return *std::ranges::find_if(
      cases, [](const BenchCase& one) { return one.kernel.kind == KernelKind::kAdam; });
}

// Weights and moments lie behind each other in large buffers. A case takes memory for what the
// kernel works on, and for nothing that lies before it.
TEST(BenchCase, AnOptimizerNeedsTheBytesOfItsParameters) {
  live_test::TinyTraining tiny;
  tiny.model.num_layers = 2;
  const Job job = lower(tiny.model, tiny.plan, tiny.training, tiny.traits);
  const std::vector<BenchCase> cases = cases_of(job);
  const BenchCase& adam = adam_of(cases);
  ASSERT_GT(adam.operands.size(), 20u);
  // fp32 weight, gradient and two moments; 256 bytes of alignment for each operand.
  const std::int64_t bytes = 16 * adam.kernel.dims[0];
  EXPECT_GE(adam.bytes(), bytes);
  EXPECT_LT(adam.bytes(), bytes + 512 * static_cast<std::int64_t>(adam.operands.size()));
}

// An embedding skips IDs beyond its table, which would shorten its time.
TEST(BenchCase, IdsSpanTheOperandThatTheyIndex) {
  const std::vector<BenchCase> cases = cases_of(build_programs(load_changed_scenario(
      "live-tiny-dp2", Library{STEPCAST_SOURCE_DIR},
      std::vector<std::string>{"model.vocab_size=128", "plan.gradient_compression.method=top_k"})));
  const auto of_kind = [&](KernelKind kind) {
    return *std::ranges::find(cases, kind, [](const BenchCase& one) { return one.kernel.kind; });
  };
  const BenchCase lookup = of_kind(KernelKind::kEmbeddingBackward);
  ASSERT_GT(lookup.kernel.dims[0], 128);
  EXPECT_EQ(lookup.ids_below, 128);
  const BenchCase scatter = of_kind(KernelKind::kAddSparse);
  EXPECT_EQ(scatter.ids_below, scatter.kernel.dims[0]);
}

// These optimizers store the norms of all tensors in one buffer, and a kernel reads two of them.
TEST(BenchCase, NormsOfAnyTensorFitTheBench) {
  for (const std::string optimizer : {"lamb", "adafactor"})
    for (const BenchCase& one : cases_of(build_programs(
             load_changed_scenario("live-tiny-1", Library{STEPCAST_SOURCE_DIR},
                                   std::vector<std::string>{"training.optimizer=" + optimizer}))))
      EXPECT_NO_THROW(blocks_of(one, 1)) << to_text(one.kernel);
}

TEST(BenchCase, ImagesHaveTheExtentsOfTheirKernel) {
  const BenchCase convolution = default_case({.kind = KernelKind::kConvolutionWgrad,
                                              .dtype = Dtype::kFp32,
                                              .dims = {2, 3, 9, 7, 5, 3, 3, 2, 1}});
  EXPECT_EQ(convolution.operands[0].layout, Layout::dense(2, 3 * 9 * 7));
  EXPECT_EQ(convolution.operands[1].layout, Layout::dense(2, 5 * 5 * 4));
  EXPECT_EQ(convolution.operands[2].layout, Layout::dense(5, 3 * 3 * 3));
  const BenchCase pooling = default_case(
      {.kind = KernelKind::kMaxPoolingBackward, .dtype = Dtype::kFp32, .dims = {4, 9, 7, 3, 2, 1}});
  EXPECT_EQ(pooling.operands[1].layout, Layout::dense(4, 5 * 4));
  EXPECT_EQ(pooling.operands[2].layout, Layout::dense(4, 9 * 7));
}

}  // namespace
}  // namespace stepcast
