// Predictions of DPO, against those of next-token training on as many sequences.
#include <gtest/gtest.h>

#include <string>

#include "sim/memory/memory.h"
#include "sim/plan/step_flops.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

Scenario small_llama(const std::string& plan, const std::string& training) {
  return parse_scenario(R"({"model": "tiny-llama", "topology": "dgx-h100", "stack": "megatron-core",
                            "plan": {"dp": 4, )" +
                            plan + R"(}, "training": {"seq_len": 64, )" + training + "}}",
                        Library{STEPCAST_SOURCE_DIR});
}

/// Eight pairs, in two microbatches on each replica.
Scenario dpo(const std::string& more = "", int zero_stage = 0) {
  return small_llama(R"("micro_batch_size": 1, "zero_stage": )" + std::to_string(zero_stage),
                     R"("global_batch_size": 8, "objective": "dpo")" + more);
}

Scenario next_token(const std::string& more = "", int zero_stage = 0) {
  return small_llama(R"("micro_batch_size": 2, "zero_stage": )" + std::to_string(zero_stage),
                     R"("global_batch_size": 16)" + more);
}

double flops(const Scenario& scenario) {
  return step_flops(scenario.model, scenario.training).value();
}

std::int64_t resident_bytes(const Scenario& scenario, BufferCategory category) {
  const Job job = build_timed_programs(scenario);
  std::int64_t sum = 0;
  for (const Buffer& buffer : job.programs.front().buffers)
    if (buffer.resident && buffer.category == category) sum += buffer.size.value();
  return sum;
}

Report report_of(const Scenario& scenario) {
  return predict(scenario, build_timed_programs(scenario), {}).report;
}

const std::string kPrecomputed = R"(, "reference": "precomputed")";

TEST(Dpo, CountsBothSequencesOfAPairAndTheReferencesForwardPass) {
  EXPECT_EQ(step_tokens(dpo().model, dpo().training), 16 * 64);
  EXPECT_DOUBLE_EQ(flops(dpo()), flops(next_token()) * 8 / 6);
  EXPECT_DOUBLE_EQ(flops(dpo(kPrecomputed)), flops(next_token()));
}

TEST(Dpo, HoldsACopyOfTheWeightsThatFsdpShards) {
  using enum BufferCategory;
  const std::int64_t weights = resident_bytes(next_token(), kParameters);
  EXPECT_EQ(resident_bytes(dpo(), kParameters), 2 * weights);
  EXPECT_EQ(resident_bytes(dpo("", 2), kParameters), 2 * weights);
  EXPECT_EQ(
      resident_bytes(dpo("", 3), kParameters) - resident_bytes(next_token("", 3), kParameters),
      weights / 4);
  EXPECT_EQ(resident_bytes(dpo(kPrecomputed), kParameters), weights);
  EXPECT_EQ(resident_bytes(dpo(), kOptimizerState), resident_bytes(next_token(), kOptimizerState));
}

TEST(Dpo, SwitchesAdaptersOffInsteadOfHoldingACopy) {
  const std::string lora = R"(, "adapters": {"rank": 2})";
  for (const int zero_stage : {0, 1, 3})
    EXPECT_EQ(resident_bytes(dpo(lora, zero_stage), BufferCategory::kParameters),
              resident_bytes(next_token(lora, zero_stage), BufferCategory::kParameters));
  // The reference's forward pass is a third of full training.
  EXPECT_DOUBLE_EQ(flops(dpo(lora)), flops(next_token(lora)) + flops(next_token()) / 3);
}

// The expected values are the allocator's peaks in the loss code of TRL 1.7 and of LLaMA-Factory,
// measured by torch.profiler on real CPU tensors. Fake tensors would not do: under a dispatch mode,
// autograd copies gradients that it otherwise updates in place.
TEST(Dpo, HoldsAsManyCopiesOfTheLogitsAsItsTrainer) {
  const auto bytes_per_logit = [](const std::string& switches, const std::string& more = "") {
    Scenario scenario = parse_scenario(
        R"({"model": "tiny-llama", "topology": "h100", "stack": {"like": "transformers")" +
            switches + R"(}, "plan": {"micro_batch_size": 256},
            "training": {"seq_len": 512, "global_batch_size": 256, "objective": "dpo")" +
            more + "}}",
        Library{STEPCAST_SOURCE_DIR});
    scenario.model.vocab_size = 1 << 18;  // The logits are nearly all of the memory.
    const Bytes peak = walk_memory(build_timed_programs(scenario).programs.front()).total;
    return static_cast<double>(peak.value()) / (2.0 * 256 * 512 * (1 << 18));
  };
  // TRL: three fp32 tensors in either pass.
  EXPECT_NEAR(bytes_per_logit(""), 3 * 4, 0.1);
  EXPECT_NEAR(bytes_per_logit("", kPrecomputed), 3 * 4, 0.1);
  // LLaMA-Factory: five in the reference's log_softmax, and three in the backward pass.
  const std::string casts = R"(, "dpo_casts_logits": true)";
  EXPECT_NEAR(bytes_per_logit(casts), 5 * 4, 0.1);
  EXPECT_NEAR(bytes_per_logit(casts, kPrecomputed), 3 * 4, 0.1);
}

TEST(Dpo, IsGradedAssumedWithAWiderInterval) {
  const Report plain = report_of(next_token()), precomputed = report_of(dpo(kPrecomputed));
  EXPECT_NEAR(precomputed.step_time / plain.step_time, 1, 0.02);
  EXPECT_GT(report_of(dpo()).step_time, 1.1 * plain.step_time);
  EXPECT_EQ(precomputed.grade, Grade::kAssumed);
  EXPECT_GT(precomputed.relative_sigma, plain.relative_sigma);
}

TEST(Dpo, PassesBothModelsActivationsThroughAStageWithoutLayers) {
  const Scenario scenario = small_llama(R"("pp": 4, "pipeline_layout": "E|||ttL")",
                                        R"("global_batch_size": 16, "objective": "dpo")");
  EXPECT_GT(report_of(scenario).step_time, Seconds(0));
}

TEST(Dpo, CannotSwitchOffAdaptersThatItDoesNotHave) {
  try {
    build_timed_programs(dpo(R"(, "reference": "adapters_off")"));
    FAIL() << "The scenario was accepted.";
  } catch (const Error& error) {
    EXPECT_NE(std::string(error.what()).find("add training.adapters"), std::string::npos);
  }
}

// DeepSpeed gives every stage 3 engine a secondary partition: 1/4 + 1/2 of the weights here.
TEST(Dpo, TheReferenceHasASecondaryPartitionToo) {
  const auto held = [](const std::string& more) {
    Scenario scenario = dpo(more, 3);
    scenario.plan.replicas.secondary_group = 2;
    return resident_bytes(scenario, BufferCategory::kParameters);
  };
  EXPECT_EQ(held("") - held(kPrecomputed),
            resident_bytes(next_token(), BufferCategory::kParameters) * 3 / 4);
  const std::string lora = R"(, "adapters": {"rank": 2})";
  EXPECT_EQ(held(lora), held(lora + kPrecomputed));
}

}  // namespace
}  // namespace stepcast
