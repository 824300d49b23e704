// Searches of fine-tuning runs: the plans of each stack, and the bounds against the simulation.
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "sim/apps/choose/search/search.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast {
namespace {

constexpr const char* kLoraFields = R"("adapters": {"rank": 16, "targets": "all_linear"})";

OpenScenario fine_tuning_question(const std::string& stack, const std::string& training, int gpus) {
  return load_open_scenario(R"({"topology": "l40s-4", "stack": ")" + stack +
                                R"(", "model": {"model_type": "llama",
      "num_hidden_layers": 4, "hidden_size": 2048, "intermediate_size": 5632, "vocab_size": 32000,
      "num_attention_heads": 16}, "training": {"global_batch_size": 4, "seq_len": 2048, )" +
                                training + "}}",
                            Library{STEPCAST_SOURCE_DIR}, gpus);
}

/// Returns the combinations of sharding and offload in the space of `stack`.
std::set<std::string> memory_settings_of(const std::string& stack, int gpus) {
  const Scenario scenario = fine_tuning_question(stack, kLoraFields, gpus).scenario;
  std::set<std::string> settings;
  for_each_plan(scenario, {}, OptionalSearchAxes::of(scenario), [&](const Plan& plan) {
    EXPECT_EQ(plan.dp, gpus) << to_text(plan);
    settings.insert(std::to_string(plan.zero_stage) + " " +
                    std::string(name_of(plan.replicas.offload)) +
                    (plan.replicas.offload_activations ? " activations" : ""));
  });
  return settings;
}

TEST(FineTuningSearch, TriesOnlyTheShardingAndOffloadOfEachStack) {
  using Settings = std::set<std::string>;
  EXPECT_EQ(memory_settings_of("transformers", 2), (Settings{"0 none", "3 none", "3 weights"}));
  EXPECT_EQ(memory_settings_of("unsloth", 2), (Settings{"0 none", "0 none activations"}));
  EXPECT_EQ(memory_settings_of("torchtune", 2),
            (Settings{"3 none", "3 none activations", "3 weights", "3 weights activations"}));
}

TEST(FineTuningSearch, RejectsQuantizedWeightsForMegatron) {
  const OpenScenario question = fine_tuning_question(
      "megatron-bridge", kLoraFields + std::string(R"(, "base_weights": "nf4")"), 2);
  try {
    search({question}, {.techniques = OptionalSearchAxes::of(question.scenario)});
    FAIL() << "Megatron Bridge has no QLoRA";
  } catch (const Error& error) {
    EXPECT_EQ(error.problems().front().path, "training.base_weights") << error.what();
  }
}

TEST(FineTuningSearch, TwoShapesTimeEveryPlanNearlyLikeAll) {
  for (const char* const batching : {"padded", "padding_free", "packed"}) {
    const OpenScenario question = fine_tuning_question(
        "transformers",
        kLoraFields + std::string(R"(, "lengths": {"mean": 600, "sd": 400}, "batching": ")") +
            batching + "\"",
        2);
    SearchOptions options{.within = 100,
                          .top = 100,
                          .techniques = OptionalSearchAxes::of(question.scenario),
                          .keeps_variants = true,
                          .exhaustive = true};
    const SearchResult full = search({question}, options);
    options.mix_detail = MixDetail::kCoarse;
    const SearchResult coarse = search({question}, options);
    ASSERT_GT(full.plans.size(), 5u);
    for (const FoundPlan& found : full.plans)
      for (const FoundPlan& other : coarse.plans)
        if (to_text(other.plan) == to_text(found.plan)) {
          EXPECT_NEAR(other.step_time / found.step_time, 1, 0.04)
              << batching << ": " << to_text(found.plan);
        }
  }
}

void expect_valid_bounds(const std::string& stack, const std::string& training, int gpus) {
  SCOPED_TRACE(stack + ": " + training);
  const OpenScenario question = fine_tuning_question(stack, training, gpus);
  SearchOptions options{.techniques = OptionalSearchAxes::of(question.scenario)};
  const SearchResult pruned = search({question}, options);
  options.exhaustive = options.keeps_variants = true;
  options.within = 1000;
  const SearchResult all = search({question}, options);
  EXPECT_EQ(all.counts.failed, 0) << all.failure;
  EXPECT_EQ(all.counts.too_large, 0);
  ASSERT_GT(all.plans.size(), 3u);
  EXPECT_EQ(to_text(pruned.plans.front().plan), to_text(all.plans.front().plan));
  for (const FoundPlan& found : all.plans) {
    EXPECT_LE(found.bound.step_time / found.step_time, 1 + 1e-9) << to_text(found.plan);
    EXPECT_LE(found.bound.memory_share / found.memory_share, 1 + 1e-9) << to_text(found.plan);
  }
}

TEST(FineTuningSearch, BoundsHoldWithAdaptersLengthsAndDpo) {
  const std::string lora = kLoraFields, qlora = lora + R"(, "base_weights": "nf4_double")";
  const std::string lengths = R"("lengths": {"mean": 500, "sd": 400})";
  expect_valid_bounds("transformers", qlora + ", " + lengths, 2);
  expect_valid_bounds("transformers", lengths + R"(, "objective": "dpo")", 2);
  expect_valid_bounds("unsloth", qlora + R"(, "objective": "dpo")", 1);
  expect_valid_bounds("torchtune", lora + R"(, "batching": "padding_free", )" + lengths, 2);
  expect_valid_bounds("megatron-bridge", lora + R"(, "batching": "packed", )" + lengths, 2);
}

}  // namespace
}  // namespace stepcast
