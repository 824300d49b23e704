// Fine-tuning, distillation, context parallelism and offload train on emulated GPUs, one for each
// rank, as they do on the CPU's reference kernels under the same plan.
#include <gtest/gtest.h>
#include <stdlib.h>

#include "kernels/cuda/device/cuda_platform.h"
#include "kernels/cuda/device/nccl_exchange.h"
#include "sim/plan/adapters.h"
#include "sim/plan/objective.h"
#include "sim/plan/sequence_lengths.h"
#include "sim/plan/teacher.h"
#include "sim/plan/weight_options.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

class FeaturesOnGpus : public testing::Test {
 protected:
  void SetUp() override { ::setenv("STEPCAST_EMULATED_GPUS", "4", 1); }
  void TearDown() override { ::unsetenv("STEPCAST_EMULATED_GPUS"); }

  /// `cancellation` is the factor by which results are smaller than the terms that they sum.
  static void expect_as_on_cpus(TinyTraining tiny, const Case& c, double cancellation = 1) {
    tiny.model.num_layers = 2;
    tiny.training.global_batch_size = 2;
    tiny.steps = 2;
    c.change(tiny);
    Outcome on_cpus = train(tiny);
    on_cpus.rounding *= cancellation;
    const CudaPlatform platform(GpuPlacement(static_cast<int>(tiny.plan.world_size()), 4),
                                nccl_exchange);
    tiny.platform = &platform;
    const Outcome on_gpus = train(tiny);
    const Distance d = distance(on_cpus, on_gpus);
    EXPECT_TRUE(on_gpus.peaks_equal_the_walk) << c.name;
    if (tiny.training.precision == Dtype::kFp32) {
      EXPECT_TRUE(d.small()) << c.name << ": " << d;
      return;
    }
    // tests/live/mixed_precision_test.cpp explains these bounds.
    EXPECT_LE(d.loss, 1e-3 * cancellation) << c.name;
    EXPECT_LE(d.gradient, 4e-2 * cancellation) << c.name << ": " << d;
  }

  /// Heads of 8 elements run on tensor cores.
  static void use_bf16(TinyTraining& tiny) {
    tiny.training.precision = Dtype::kBf16;
    tiny.model.num_heads = tiny.model.num_kv_heads = 2;
    tiny.model.head_dim = 8;
  }
  static void one_microbatch(TinyTraining& tiny) { tiny.plan.micro_batch_size = 2; }
  static void use_lora(TinyTraining& tiny) {
    tiny.training.adapters = std::make_shared<const Adapters>(
        Adapters{.rank = 2, .alpha = 64, .targets = {"all_linear"}});
  }
};

TEST_F(FeaturesOnGpus, Lora) {
  expect_as_on_cpus(plain_gpt(), plan("LayerNorm", 1, 1, 1, use_lora));
  expect_as_on_cpus(plain_llama(), plan("tp 2, sp", 1, 2, 1, all(use_lora, sequence_parallel)));
  expect_as_on_cpus(plain_llama(), plan("bf16", 1, 1, 1, all(use_lora, use_bf16)));
}

// The gradient of a pair is the difference between those of two similar sequences, so the bound is
// that of tests/live/fine_tuning_test.cpp.
TEST_F(FeaturesOnGpus, Dpo) {
  const auto dpo = [](TinyTraining& tiny) {
    tiny.training.objective =
        std::make_shared<const Objective>(Objective{.kind = ObjectiveKind::kDpo});
  };
  expect_as_on_cpus(plain_gpt(), plan("two pairs", 1, 1, 1, all(dpo, one_microbatch)), 10);
  expect_as_on_cpus(plain_llama(), plan("tp 2, LoRA", 1, 2, 1, all(dpo, use_lora)), 10);
}

TEST_F(FeaturesOnGpus, PackedSequences) {
  const auto packed = [](TinyTraining& tiny) {
    tiny.training.lengths = std::make_shared<const SequenceLengths>(
        SequenceLengths{.listed = {1, 2, 5}, .batching = Batching::kPacked});
  };
  expect_as_on_cpus(plain_gpt(), plan("two sequences", 1, 1, 1, all(packed, one_microbatch)));
  expect_as_on_cpus(plain_gpt(), plan("tp 2, sp", 1, 2, 1, all(packed, sequence_parallel)));
  expect_as_on_cpus(plain_llama(), plan("bf16", 1, 1, 1, all(packed, use_bf16)));
}

// The divergence is a small difference of logarithms that are as large as a cross-entropy.
TEST_F(FeaturesOnGpus, Distillation) {
  const auto taught = [](TinyTraining& tiny) {
    Model teacher = tiny.model;
    teacher.name = "teacher";
    teacher.hidden_size = 32;
    teacher.head_dim *= 2;
    tiny.training.teacher =
        std::make_shared<const Teacher>(Teacher{.model = teacher, .temperature = 2});
  };
  expect_as_on_cpus(plain_gpt(), plan("one rank", 1, 1, 1, taught), 10);
  expect_as_on_cpus(plain_llama(), plan("tp 2", 1, 2, 1, taught), 10);
}

TEST_F(FeaturesOnGpus, ContextParallelism) {
  const auto two_levels = [](TinyTraining& tiny) {
    tiny.plan.cp = 4;
    tiny.plan.cp_exchange = ContextExchange::kTwoLevel;
    tiny.plan.cp_heads = 2;
  };
  expect_as_on_cpus(plain_gpt(), plan("all-gather, tp 2, sp", 1, 2, 1,
                                      all(share_sequences, sequence_parallel, one_microbatch)));
  expect_as_on_cpus(plain_gpt(), plan("Ulysses", 1, 1, 1, all(share_heads<2>, one_microbatch)));
  expect_as_on_cpus(plain_llama(), plan("ring of 4", 1, 1, 1, all(in_a_ring<4>, one_microbatch)));
  expect_as_on_cpus(plain_llama(), plan("two levels", 1, 1, 1, all(two_levels, one_microbatch)));
  expect_as_on_cpus(plain_llama(),
                    plan("ring, bf16", 1, 1, 1, all(in_a_ring<2>, use_bf16, one_microbatch)));
}

TEST_F(FeaturesOnGpus, TensorParallelOverlapInARing) {
  expect_as_on_cpus(plain_llama(), plan("tp 2", 1, 2, 1, all(gather_in_a_ring, one_microbatch)));
}

TEST_F(FeaturesOnGpus, OffloadedState) {
  expect_as_on_cpus(plain_gpt(),
                    plan("optimizer", 1, 1, 1, replicas(0, {.offload = Offload::kOptimizer})));
  expect_as_on_cpus(plain_llama(),
                    plan("gradients", 2, 1, 1, replicas(2, {.offload = Offload::kGradients})));
  const auto two_microbatches = [](TinyTraining& tiny) { tiny.training.global_batch_size = 4; };
  expect_as_on_cpus(plain_llama(), plan("weights, bf16", 2, 1, 1,
                                        all(replicas(3, {.offload = Offload::kWeights}), use_bf16,
                                            two_microbatches)));
}

// Only tensors of at least 1 MiB are offloaded: here the MLP's 16 tokens of 16,384 floats.
TEST_F(FeaturesOnGpus, OffloadedActivations) {
  TinyTraining tiny = plain_gpt();
  tiny.model.hidden_size = 4;
  tiny.model.num_heads = tiny.model.num_kv_heads = 1;
  tiny.model.ffn_hidden_size = 16384;
  tiny.plan.replicas.offload_activations = true;
  tiny.fault = [](Job& job) {
    EXPECT_GE(plan_step(job.programs.front()).host_arena_size, Bytes(1 << 20));
  };
  expect_as_on_cpus(tiny, plan("one rank", 1, 1, 1, one_microbatch));
}

TEST_F(FeaturesOnGpus, SlidingWindowsAndLatentAttention) {
  TinyTraining windowed = plain_llama(), latent = plain_llama();
  windowed.model.layer_runs = {{.window = 3}};
  expect_as_on_cpus(windowed, plan("window", 1, 1, 1));
  latent.model.latent_attention = {.query_rank = 12,
                                   .key_value_rank = 8,
                                   .head_dim = 4,
                                   .rotary_head_dim = 2,
                                   .value_head_dim = 3};
  latent.model.head_dim = 6;
  expect_as_on_cpus(latent, plan("MLA", 1, 1, 1));
}

TEST_F(FeaturesOnGpus, SparseAndFakeQuantizedWeights) {
  const auto weights = [](const WeightOptions& options) {
    return [=](TinyTraining& tiny) {
      tiny.training.smaller_weights = std::make_shared<const WeightOptions>(options);
    };
  };
  expect_as_on_cpus(plain_gpt(), plan("2:4", 1, 1, 1, weights({.sparse = true})));
  expect_as_on_cpus(
      plain_llama(),
      plan("QAT", 1, 1, 1, weights({.rounding = FakeQuantization{.weight_bits = 4, .group = 8}})));
}

}  // namespace
}  // namespace stepcast::live_test
