// A failure is reported as one, and never as a verdict, a capped figure or a bound.
#include <gtest/gtest.h>

#include "sim/apps/choose/search/search.h"
#include "sim/predict/slowest_cp_rank.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

Scenario llama_with(const std::string& stack, const std::string& plan, int seq_len = 8192) {
  return parse_scenario(R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": ")" + stack +
                            R"(", "plan": )" + plan +
                            R"(, "training": {"global_batch_size": 8, "seq_len": )" +
                            std::to_string(seq_len) + "}}",
                        Library{STEPCAST_SOURCE_DIR});
}

TEST(FitsInMemory, APlanThatCannotBeLoweredIsAnError) {
  const Scenario scenario = llama_with("megatron-core", R"({"tp": 8})");
  Plan plan = scenario.plan;
  plan.pp = 64;  // The model has 32 layers.
  EXPECT_THROW(fits_in_memory(scenario, plan), Error);
}

TEST(SlowestCpRank, AKernelWithoutATimeIsAnErrorButMemoryNeedsNone) {
  Scenario scenario = llama_with("megatron-core", R"({"tp": 4, "cp": 2})");
  const Bytes reserved = predict(scenario).report.memory.at(0).reserved;
  scenario.device_profile.attention = {};
  EXPECT_THROW(slowest_cp_rank(scenario), Error);
  EXPECT_EQ(predict_memory(scenario).memory.at(0).reserved, reserved);
}

TEST(ReservedMemory, IsWhatIsNeededIfTheCachedBlocksDoNotFit) {
  Scenario scenario = llama_with("torchtitan", R"({"dp": 8, "zero_stage": 3})");
  const auto on_gpu_of = [&](Bytes capacity) {
    scenario.topology.device.memory_capacity = capacity;
    return predict_memory(scenario).memory.at(0);
  };
  const StageMemory ample = on_gpu_of(Bytes(std::int64_t{200} << 30));
  const StageMemory small = on_gpu_of(Bytes(std::int64_t{1} << 30));
  ASSERT_LT(small.reserved, ample.reserved);
  const StageMemory between = on_gpu_of((small.reserved + ample.reserved) / 2);
  EXPECT_EQ(between.reserved, small.reserved);
  EXPECT_EQ(between.fit, Fit::kTight);
  EXPECT_TRUE(between.releases_cache);
  EXPECT_FALSE(ample.releases_cache || small.releases_cache);
}

// With four replicas, two layers leave less padding in a batch of Muon's matrices than one does.
TEST(Search, BoundsMuonWhosePaddingShrinksWithTheLayers) {
  const OpenScenario question = load_open_scenario(
      R"({"model": "llama3.2-1b", "topology": "dgx-b200", "num_gpus": 4, "stack": "megatron-core",
          "training": {"global_batch_size": 8, "seq_len": 512, "optimizer": "muon"}})",
      Library{STEPCAST_SOURCE_DIR});
  const SearchResult result =
      search({question}, {.techniques = OptionalSearchAxes::of(question.scenario)});
  ASSERT_FALSE(result.plans.empty());
  for (const FoundPlan& found : result.plans) EXPECT_LE(found.bound.step_time, found.step_time);
}

}  // namespace
}  // namespace stepcast
