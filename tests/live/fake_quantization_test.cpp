// Tests training with fake quantization, which quantizes values and dequantizes them again.
#include <gtest/gtest.h>

#include "sim/plan/weight_options.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

TinyTraining rounded(TinyTraining tiny, const FakeQuantization& how) {
  tiny.training.smaller_weights =
      std::make_shared<const WeightOptions>(WeightOptions{.rounding = how});
  return tiny;
}

TEST(FakeQuantization, TrainsTheSameUnderEveryPlan) {
  const std::vector<Case> plans = {plan("dp 2, zero 1", 2, 1, 1, zero), plan("pp 2", 1, 1, 2),
                                   plan("recompute full", 1, 1, 1, full)};
  const FakeQuantization both{.weight_bits = 4, .group = 8, .activation_bits = 8};
  expect_same(rounded(gpt(), both), plans, 3);
  expect_same(rounded(llama(), both), plans, 3);
  // Groups of 8 do not span tensor-parallel shards, so they are the same as on one rank.
  expect_same(rounded(gpt(), {.weight_bits = 4, .group = 8}), {plan("tp 2", 1, 2, 1)}, 3);
}

/// Activations are not quantized here: the two kinds of kernels round sums differently, so a value
/// midway between two levels could go to either.
TEST(FakeQuantization, TrainsOnPlainLoopsAsOnFastKernels) {
  TinyTraining tiny = rounded(llama(), {.weight_bits = 8, .group = 16});
  const Outcome fast = train(tiny);
  tiny.fast_kernels = false;
  const Distance d = distance(train(tiny), fast);
  EXPECT_TRUE(d.small()) << d;
}

/// Four bits have 15 levels, which visibly changes the loss. Eight bits have 1/16 of that error.
TEST(FakeQuantization, ChangesTheLossByWhatIsRounded) {
  const double exact = train(gpt()).losses.front();
  const auto off_by = [&](std::int64_t bits) {
    return std::abs(train(rounded(gpt(), {.weight_bits = bits, .group = 16})).losses.front() -
                    exact);
  };
  EXPECT_GT(off_by(4), 1e-5);
  EXPECT_LT(off_by(8), 0.5 * off_by(4));
}

}  // namespace
}  // namespace stepcast::live_test
