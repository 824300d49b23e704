// Freezing weights does not change the gradients of the remaining ones, under any plan.
#include <gtest/gtest.h>

#include "sim/plan/weight_options.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

TinyTraining frozen(TinyTraining tiny, const WeightOptions& weights) {
  tiny.training.smaller_weights = std::make_shared<const WeightOptions>(weights);
  return tiny;
}

/// Expects the trainable weights to have the same first-step gradients as when nothing is frozen.
void expect_same_gradients_of_the_rest(const TinyTraining& tiny, const WeightOptions& weights,
                                       std::size_t fewer) {
  const Outcome all = train(tiny), rest = train(frozen(tiny, weights));
  EXPECT_EQ(rest.losses.front(), all.losses.front());
  EXPECT_EQ(rest.gradients.size() + fewer, all.gradients.size());
  EXPECT_TRUE(rest.peaks_equal_the_walk);
  for (const auto& [name, gradient] : rest.gradients)
    EXPECT_EQ(gradient, all.gradients.at(name)) << name;
}

// A layer of GPT has 12 tensors, one of Llama 6: two norms and four matrices.
TEST(FrozenWeights, LeaveAllOthersTheirGradients) {
  for (const bool fast : {true, false}) {
    TinyTraining gpt, llama;
    llama.become_llama();
    gpt.fast_kernels = llama.fast_kernels = fast;
    expect_same_gradients_of_the_rest(gpt, {.frozen_layers = 2}, 24);
    expect_same_gradients_of_the_rest(gpt, {.frozen_embedding = true, .frozen_layers = 3}, 38);
    expect_same_gradients_of_the_rest(llama, {.frozen_embedding = true}, 1);
    expect_same_gradients_of_the_rest(llama, {.frozen_embedding = true, .frozen_layers = 2}, 13);
  }
}

const std::vector<Case> kPlans = {
    plan("dp 2, buckets", 2, 1, 1, buckets),
    plan("dp 2, zero 1", 2, 1, 1, zero),
    plan("dp 2, zero 2", 2, 1, 1, split_gradients),
    plan("dp 2, zero 3", 2, 1, 1, split_weights),
    plan("dp 2, zero 3, no resharding", 2, 1, 1, replicas(3, {.reshard_after_forward = false})),
    plan("dp 2, pp 2, zb_h1, zero 3", 2, 1, 2, all(zero_bubble, split_weights)),
    plan("tp 2, sp", 1, 2, 1, sequence_parallel),
    plan("tp 2, pipelined overlap", 1, 2, 1, scatter_in_parts),
    plan("tp 2, ring overlap", 1, 2, 1, gather_in_a_ring),
    plan("cp 2", 1, 1, 1, share_sequences),
    plan("ring 4", 1, 1, 1, in_a_ring<4>),
    plan("heads 2", 1, 1, 1, share_heads<2>),
    plan("pp 2, recompute full", 1, 1, 2, full),
    plan("pp 4", 1, 1, 4),
    plan("pp 2, interleaved", 1, 1, 2, interleaved),
    plan("pp 2, zb_h1", 1, 1, 2, zero_bubble),
    plan("dp 2, pp 2, zb_h1, zero 2", 2, 1, 2, all(zero_bubble, split_gradients)),
    plan("tp 2, pp 2", 1, 2, 2),
};

TEST(FrozenWeights, TrainTheSameUnderEveryPlan) {
  expect_same(frozen(gpt(), {.frozen_layers = 2}), kPlans, 5);
  expect_same(frozen(gpt(), {.frozen_embedding = true, .frozen_layers = 2}), kPlans, 5);
  expect_same(frozen(llama(), {.frozen_embedding = true, .frozen_layers = 3}), kPlans, 5);
}

}  // namespace
}  // namespace stepcast::live_test
