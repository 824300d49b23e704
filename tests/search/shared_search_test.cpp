// Tests the shortcuts with which a comparison searches many clusters.
#include <gtest/gtest.h>

#include "sim/apps/choose/search/search.h"
#include "sim/apps/choose/search/search_answer.h"
#include "sim/lowering/lower.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/program/text.h"

namespace stepcast {
namespace {

OpenScenario gpt_22b_on(const std::string& topology, std::int64_t gpus) {
  const Library library{STEPCAST_SOURCE_DIR};
  OpenScenario open = load_open_scenario_on(topology, "gpt-22b-8xa100-full", library, gpus);
  open.scenario.training.global_batch_size = 64;
  open.has_plan = false;
  return open;
}

TEST(SharedPasses, ChangeNoResult) {
  OpenScenario shorter = gpt_22b_on("dgx-h100", 16);
  shorter.scenario.training.seq_len /= 2;
  SharedPasses shared;
  for (const OpenScenario& open :
       {gpt_22b_on("dgx-a100-80g", 32), gpt_22b_on("dgx-h100", 16), shorter}) {
    const SearchResult alone = search({open}, {.effort = 0.1});
    const SearchResult sharing = search({open}, {.effort = 0.1, .shared_passes = &shared});
    EXPECT_EQ(to_json(search_answer(sharing)), to_json(search_answer(alone)));
    EXPECT_EQ(sharing.work, alone.work);
  }
}

TEST(SharedPasses, ServeAnotherGpu) {
  SharedPasses shared;
  for (const char* const topology : {"dgx-a100-80g", "dgx-h100"}) {
    const Scenario scenario = gpt_22b_on(topology, 8).scenario;
    PlanBounds(scenario, &shared).of(scenario.plan);
  }
  EXPECT_EQ(shared.of(gpt_22b_on("dgx-h200", 8).scenario, false).passes.size(), 1u);
}

// Hopper needs transposed copies of FP8 tensors, and Blackwell does not.
TEST(SharedPasses, DistinguishGpusThatTransposeFp8Tensors) {
  SharedPasses shared;
  for (const char* const topology : {"dgx-h100", "dgx-b200"}) {
    Scenario scenario = gpt_22b_on(topology, 8).scenario;
    scenario.training.precision = Dtype::kFp8;
    scenario.plan.recompute = Recompute::kNone;
    const PlanBound alone = PlanBounds(scenario).of(scenario.plan);
    const PlanBound sharing = PlanBounds(scenario, &shared).of(scenario.plan);
    EXPECT_EQ(sharing.step_time.value(), alone.step_time.value()) << topology;
    EXPECT_EQ(sharing.memory_share, alone.memory_share) << topology;
  }
}

OpenScenario small_moe_on(const std::string& topology, std::int64_t gpus) {
  return load_open_scenario(R"({"topology": ")" + topology + R"(", "stack": "megatron-core",
      "model": {"model_type": "mixtral", "num_hidden_layers": 4, "hidden_size": 1024,
      "intermediate_size": 2048, "vocab_size": 32000, "num_attention_heads": 8,
      "num_local_experts": 8, "num_experts_per_tok": 2},
      "training": {"global_batch_size": 64, "seq_len": 4096}})",
                            Library{STEPCAST_SOURCE_DIR}, gpus);
}

TEST(GraphCache, ChangesNoProgram) {
  const Scenario scenario = small_moe_on("dgx-h100", 16).scenario;
  GraphCache cache;
  std::size_t plans = 0, compared = 0;
  for_each_plan(scenario, {}, OptionalSearchAxes::of(scenario), [&](const Plan& plan) {
    constexpr std::size_t kStride = 97;  // A prime, so that the sample follows no axis.
    if (plans++ % kStride != 0 || plan.recompute == Recompute::kToFit) return;
    const auto text = [&](GraphCache* used) {
      return to_text(
          lower_stage(scenario.model, plan, scenario.training, scenario.traits, 0, 0, used));
    };
    ASSERT_EQ(text(&cache), text(nullptr)) << to_text(plan);
    ++compared;
  });
  EXPECT_GT(compared, 100u);
}

TEST(NeedsTime, SkipsOnlyASimulationThatDecidesNothing) {
  OpenScenario open = gpt_22b_on("dgx-a100-80g", 32);
  // A plan that may run out of memory is always simulated, since a safe one may be nearly as fast.
  open.scenario.model.num_layers = 8;
  const SearchResult compared = search({open}, {.effort = 0.2, .needs_time = false});
  EXPECT_FALSE(compared.unrivaled);
  EXPECT_EQ(to_json(search_answer(compared)),
            to_json(search_answer(search({open}, {.effort = 0.2}))));
  ASSERT_GT(compared.plans.size(), 1u);

  SearchOptions tiny{.effort = 1e-4};  // Any one simulation exceeds this budget.
  for (const FoundPlan& found : compared.plans) tiny.shortlist.push_back(found.plan);
  const SearchResult timed = search({open}, tiny);
  tiny.needs_time = false;
  const SearchResult untimed = search({open}, tiny);
  ASSERT_EQ(timed.counts.simulated, 1);
  EXPECT_FALSE(timed.unrivaled);
  EXPECT_EQ(untimed.counts.simulated, 0);
  ASSERT_TRUE(untimed.unrivaled);
  EXPECT_EQ(to_text(*untimed.unrivaled), to_text(timed.plans.front().plan));
}

TEST(NearBest, SimulatesFewerPlansAndFindsOneAsGood) {
  const OpenScenario open = small_moe_on("dgx-h100", 16);
  SearchOptions options{.within = 0, .techniques = OptionalSearchAxes::of(open.scenario)};
  const SearchResult best = search({open}, options);
  options.aim = SearchAim::kNearBest;
  const SearchResult near = search({open}, options);
  EXPECT_LT(near.counts.simulated, best.counts.simulated);
  EXPECT_LE(near.plans.front().figure, best.plans.front().figure * 1.02);
}

TEST(Screening, SimulatesNoPlanThatCannotBeatTheKnownOne) {
  const OpenScenario open = gpt_22b_on("dgx-h100", 16);
  const FoundPlan best = search({open}, {.effort = 0.1}).plans.front();
  const auto simulated = [&](double factor) {
    const double to_beat = factor * best.step_time.value();
    return search({open}, {.shortlist = {best.plan}, .relaxes = false, .to_beat = to_beat})
        .counts.simulated;
  };
  EXPECT_EQ(simulated(1.01), 1);
  EXPECT_EQ(simulated(0.5), 0);
}

}  // namespace
}  // namespace stepcast
