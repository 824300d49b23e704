// DPO, LoRA and packed sequences train under every plan as on one rank.
// tests/tools/transformers_loss_test.py compares them with PyTorch.
#include <gtest/gtest.h>

#include <cmath>

#include "sim/plan/adapters.h"
#include "sim/plan/objective.h"
#include "sim/plan/sequence_lengths.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

TinyTraining with_dpo(TinyTraining tiny, std::optional<DpoReference> reference = {}) {
  tiny.training.objective = std::make_shared<const Objective>(
      Objective{.kind = ObjectiveKind::kDpo, .reference = reference});
  tiny.training.global_batch_size = 4;
  return tiny;
}

/// The gradient of a pair is the difference between those of two similar sequences.
constexpr double kCancellation = 10;

void plain_loops(TinyTraining& tiny) { tiny.fast_kernels = false; }
void chunked(TinyTraining& tiny) { tiny.training.loss = Loss::kChunked; }
void two_samples(TinyTraining& tiny) { tiny.plan.micro_batch_size = 2; }

TEST(LiveDpo, TrainsTheSameUnderEveryPlan) {
  expect_same(with_dpo(gpt()),
              {plan("two pairs a microbatch", 1, 1, 1, two_samples),
               plan("dp 2, zero 3", 2, 1, 1, split_weights),
               plan("tp 2, pp 2, recompute full", 1, 2, 2, full),
               plan("plain loops", 1, 1, 1, plain_loops)},
              4, kCancellation);
  expect_same(with_dpo(llama()),
              {plan("dp 2, zero 1, buckets", 2, 1, 1, all(zero, buckets)),
               plan("tp 2, sp", 1, 2, 1, sequence_parallel),
               plan("tp 2, sp, chunked", 1, 2, 1, all(sequence_parallel, two_samples, chunked)),
               plan("dp 2, pp 2, zero 3, zb_v", 2, 1, 2, all(split_weights, in_a_v))},
              4, kCancellation);
}

/// The model starts as its reference, so the first margin is 0, and the loss is -log(1/2).
TEST(LiveDpo, StartsAtLog2AndLearnsThePreference) {
  TinyTraining tiny = with_dpo(llama());
  tiny.steps = 40;
  const std::vector<double> losses = train(tiny).losses;
  EXPECT_NEAR(losses.front(), std::log(2), 1e-6);
  EXPECT_LT(losses.back(), 0.95 * std::log(2));
}

TinyTraining with_lora(TinyTraining tiny, Adapters adapters = {.targets = {"all_linear"}}) {
  adapters.rank = 2;
  adapters.alpha = 64;
  tiny.training.adapters = std::make_shared<const Adapters>(std::move(adapters));
  return tiny;
}

void fused_adapters(TinyTraining& tiny) { tiny.traits.fused_adapters = true; }

/// B starts at zero, so A has no gradient in the first step. Its errors show in the later losses.
TEST(LiveLora, TrainsTheSameUnderEveryPlan) {
  expect_same(
      with_lora(llama()),
      {plan("dp 2, zero 1, buckets", 2, 1, 1, all(zero, buckets)),
       plan("dp 2, zero 3", 2, 1, 1, split_weights),
       plan("tp 2, pp 2, recompute full", 1, 2, 2, full),
       plan("tp 2, sp, fused", 1, 2, 1, all(sequence_parallel, fused_adapters)),
       plan("tp 2, pp 2, zb_v", 1, 2, 2, in_a_v), plan("plain loops", 1, 1, 1, plain_loops)},
      5);
  expect_same(with_lora(gpt(), {.targets = {"c_attn", "c_proj"}, .also_trained = {"embedding"}}),
              {plan("dp 2, tp 2, zero 2, sp", 2, 2, 1, all(split_gradients, sequence_parallel)),
               plan("pp 2", 1, 1, 2)},
              5);
}

TEST(LiveLora, StartsAsTheBaseModelAndTrainsOnlyTheAdapters) {
  for (const Dtype precision : {Dtype::kFp32, Dtype::kBf16}) {
    TinyTraining base = llama();
    base.training.precision = precision;
    base.steps = 1;
    TinyTraining tuned = with_lora(base);
    tuned.steps = 10;
    const Outcome outcome = train(tuned);
    EXPECT_EQ(outcome.losses.front(), train(base).losses.front());
    EXPECT_LT(outcome.losses.back(), outcome.losses.front());
    EXPECT_EQ(outcome.gradients.size(), 4u * 7 * 2);
    for (const auto& [name, gradient] : outcome.gradients)
      EXPECT_EQ(largest_of(gradient) > 0, name.ends_with("lora_B.weight")) << name;
  }
}

/// The base model is frozen, so with its adapters off it equals a separate reference model.
TEST(LiveDpo, TrainsWithItsAdaptersOffAsWithACopy) {
  const auto adapters_off = [](TinyTraining& tiny) { tiny = with_dpo(tiny); };
  const Adapters with_head{.also_trained = {"head"}};
  expect_same(with_dpo(with_lora(llama(), with_head), DpoReference::kCopy),
              {plan("dp 2, zero 3, chunked", 2, 1, 1, all(adapters_off, split_weights, chunked)),
               plan("tp 2, pp 2, sp", 1, 2, 2, all(adapters_off, sequence_parallel))},
              4, kCancellation);
}

TinyTraining with_lengths(TinyTraining tiny, std::vector<std::int64_t> lengths,
                          Batching batching = Batching::kPacked) {
  tiny.training.lengths = std::make_shared<const SequenceLengths>(
      SequenceLengths{.listed = std::move(lengths), .batching = batching});
  return tiny;
}

TEST(LivePacking, TrainsTheSameUnderEveryPlan) {
  expect_same(with_lengths(gpt(), {1, 2, 5}),
              {plan("two sequences, plain loops", 1, 1, 1, all(two_samples, plain_loops)),
               plan("tp 2, pp 2, sp, recompute full", 1, 2, 2, all(sequence_parallel, full))},
              3);
  TinyTraining grouped = with_lengths(with_lora(llama()), {1, 2, 5});
  grouped.model.num_kv_heads = 2;
  expect_same(grouped, {plan("dp 2, zero 3", 2, 1, 1, all(two_samples, split_weights))}, 3);
}

/// Repeats four tokens, so that documents of four tokens are all the same.
struct RepeatedDocument final : BatchSource {
  std::int32_t token(std::int64_t /*sequence*/, std::int64_t position) const override {
    return static_cast<std::int32_t>(3 + 2 * (position % 4));
  }
};

/// A document that saw the one before it, or continued its positions, would have another loss.
TEST(LivePacking, TreatsEachDocumentAsASequenceOfItsOwn) {
  const RepeatedDocument source;
  for (const Dtype precision : {Dtype::kFp32, Dtype::kBf16}) {
    TinyTraining apart = gpt();
    apart.source = &source;
    apart.steps = 2;
    apart.training.precision = precision;
    const double packed = train(with_lengths(apart, {4})).losses.back();
    const double concatenated =
        train(with_lengths(apart, {4}, Batching::kConcatenated)).losses.back();
    apart.training.seq_len = 4;
    const double alone = train(apart).losses.back();
    EXPECT_LT(std::abs(packed - alone), 0.05 * std::abs(concatenated - alone));
  }
}

TEST(LiveFineTuning, NamesWhatItCannotRun) {
  const std::pair<TinyTraining, std::string> cases[] = {
      {with_dpo(gpt(), DpoReference::kPrecomputed), "training.reference"},
      {with_lora(llama(), {.base_weights = BaseWeights::kNf4}), "training.base_weights"},
      {with_lora(llama(), {.dropout = 0.1}), "training.adapters.dropout"},
      {with_lengths(llama(), {3}, Batching::kPadded), "training.batching"}};
  for (const auto& [tiny, field] : cases) {
    const Job job = lower(tiny.model, tiny.plan, tiny.training, tiny.traits);
    EXPECT_NE(job.programs.front().timing_only.find(field), std::string::npos) << field;
  }
}

}  // namespace
}  // namespace stepcast::live_test
