#include "sim/predict/repair/nearby_plans.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "sim/stepcast.h"

namespace stepcast {
namespace {

using Settings = std::vector<std::string>;

/// Returns Llama 3 8B, which has 32 layers and 32 heads, with a plan that may be invalid.
Scenario llama_with(const std::string& plan, int gpus, const std::string& stack = "megatron-core") {
  const std::string text =
      R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": ")" + stack +
      R"(", "training": {"global_batch_size": 64, "seq_len": 8192}, "plan": {)" + plan +
      R"(}, "num_gpus": )" + std::to_string(gpus) + "}";
  return read_open_scenario(parse_json(text, "job").root(), Library{STEPCAST_SOURCE_DIR}).scenario;
}

Settings repair_of(const Scenario& asked) {
  return settings_between(asked, with_nearest_valid_plan(asked).value());
}

TEST(SettingsBetween, WritesAListOnOneLine) {
  Scenario before = llama_with(R"("tp": 2)", 16), after = before;
  SequenceLengths lengths;
  lengths.listed = {100, 200};
  after.training.lengths = std::make_shared<const SequenceLengths>(lengths);
  EXPECT_EQ(settings_between(before, after), Settings{"training.lengths=[100, 200]"});
}

TEST(NearestValidPlan, KeepsAPlanThatWorks) {
  EXPECT_EQ(repair_of(llama_with(R"("tp": 2, "pp": 2)", 16)), Settings{});
}

TEST(NearestValidPlan, ChangesOnlyTheFieldAtFault) {
  EXPECT_EQ(repair_of(llama_with(R"("tp": 3, "dp": 4)", 16)), Settings{"plan.tp=4"});
  EXPECT_EQ(repair_of(llama_with(R"("tp": 2, "dp": 4)", 16)), Settings{"plan.dp=8"});
  EXPECT_EQ(repair_of(llama_with(R"("micro_batch_size": 3)", 8)),
            Settings{"plan.micro_batch_size=2"});
  EXPECT_EQ(repair_of(llama_with(R"("pp": 8, "pipeline_layout": "Et*16|t*16L")", 8)),
            Settings{"plan.pipeline_layout=null"});
}

TEST(NearestValidPlan, RemovesWhatDependsOnARemovedOption) {
  const std::string plan = R"("zero_stage": 3, "overlap_grad_reduce": true, "bucket_size": "1 MB")";
  EXPECT_EQ(repair_of(llama_with(plan, 8)),
            (Settings{"plan.overlap_grad_reduce=null", "plan.bucket_size=null"}));
}

TEST(NearestValidPlan, ObeysTheFramework) {
  EXPECT_EQ(repair_of(llama_with(R"("pp": 2, "zero_stage": 3)", 8, "deepspeed")),
            Settings{"plan.zero_stage=1"});
}

TEST(NearestValidPlan, ExistsOnAnyNumberOfGpus) {
  for (int gpus = 1; gpus <= 40; ++gpus) {
    const Scenario near =
        with_nearest_valid_plan(llama_with(R"("tp": 5, "pp": 7, "dp": 4)", gpus)).value();
    EXPECT_TRUE(plan_problems(near, near.plan).empty()) << gpus;
    EXPECT_LE(near.num_gpus, gpus);
    EXPECT_GT(2 * near.num_gpus, gpus);
    EXPECT_TRUE(64 % gpus != 0 || near.num_gpus == gpus) << gpus;
  }
}

TEST(NearestValidPlan, IsNoneIfThePlanIsNotAtFault) {
  Scenario asked = llama_with("", 8);
  asked.topology.device.peak_bf16 = {};
  EXPECT_FALSE(with_nearest_valid_plan(asked));
}

TEST(NearbyPlans, KeepTheFixedFields) {
  NearbyPlans nearby(llama_with(R"("micro_batch_size": 4)", 8), {});
  EXPECT_LT(nearby.with_combined_savings({}, true).value().plan.micro_batch_size, 4);
  const auto is_fixed = [](const std::string& path) { return path == "plan.micro_batch_size"; };
  const Scenario kept = nearby.with_combined_savings(is_fixed, true).value();
  EXPECT_EQ(kept.plan.micro_batch_size, 4);
  EXPECT_LT(memory_risk(predict_memory(kept).memory), kSafeChance);
}

}  // namespace
}  // namespace stepcast
