// The search's lower bounds must never exceed the simulated step time or peak memory.
#include "sim/apps/choose/search/bounds/plan_bounds.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>

#include "sim/apps/choose/search/plan_space.h"
#include "sim/apps/choose/search/plan_timer.h"
#include "sim/stepcast.h"
#include "tests/search/random_question.h"

namespace stepcast {
namespace {

constexpr double kRounding = 1 + 1e-9;

/// STEPCAST_PLANS=10000 tries more than the suite has time for, and prints how far bounds are off.
std::size_t num_plans() {
  const char* const text = std::getenv("STEPCAST_PLANS");
  return text ? std::stoul(text) : 250;
}

/// How much longer steps are than their bounds.
struct Gaps {
  std::vector<double> first, sharpened;
};

double median(std::vector<double> values) {
  const auto middle = values.begin() + static_cast<std::ptrdiff_t>(values.size() / 2);
  std::ranges::nth_element(values, middle);
  return *middle;
}

void expect_no_higher_bounds(Scenario scenario, std::uint32_t seed, Gaps& gaps) {
  PlanBounds bounds(scenario);
  PlanTimer timer(scenario);
  std::vector<std::pair<Plan, PlanBound>> plans;
  std::uint32_t number = 0;
  for_each_plan(scenario, {}, random_techniques(seed), [&](const Plan& plan) {
    const PlanBound bound = bounds.of(plan);
    if ((++number + seed) % 41 == 0) plans.emplace_back(plan, bound);
  });
  for (const auto& [plan, bound] : plans) {
    scenario.plan = plan;
    const Job job = write_programs(scenario);
    const Report memory = predict_memory(scenario, job);
    const std::string where = "question " + std::to_string(seed) + ": " + to_text(plan);
    EXPECT_LE(bound.memory_share, memory.memory[memory.fullest_stage].share() * kRounding) << where;
    if (!bound.may_fit()) continue;
    const Seconds step = timer.report(scenario, job, predict_memory(scenario, job)).step_time;
    EXPECT_LE(bound.step_time.value(), step.value() * kRounding) << where;
    EXPECT_GT(bound.step_time, Seconds(0)) << where;
    const Seconds sharper = bounds.sharpened(plan, bound).step_time;
    EXPECT_GE(sharper, bound.step_time) << where;
    EXPECT_LE(sharper.value(), step.value() * kRounding) << where;
    gaps.first.push_back(step / bound.step_time - 1);
    gaps.sharpened.push_back(step / sharper - 1);
  }
}

TEST(PlanBounds, AreNeverAboveTheSimulatedStepOrItsMemory) {
  Gaps gaps;
  std::uint32_t seed = 0;
  while (gaps.first.size() < num_plans()) {
    ++seed;
    expect_no_higher_bounds(random_question(seed).scenario, seed, gaps);
  }
  EXPECT_LE(median(gaps.sharpened), median(gaps.first));
  if (std::getenv("STEPCAST_PLANS"))
    std::cout << gaps.first.size() << " plans of " << seed << " questions: steps are "
              << 100 * median(gaps.first) << " % longer than their first bounds in the median, and "
              << 100 * median(gaps.sharpened) << " % than the sharper ones\n";
}

// Expert parallelism adds token dispatch and combine to every pass.
TEST(PlanBounds, AreNoHigherForMixturesOfExperts) {
  Gaps gaps;
  for (const std::uint32_t seed : {5, 6}) {
    Scenario scenario = random_question(seed).scenario;
    scenario.model.linear_bias = false;
    scenario.model.experts = {.count = 8, .per_token = 2, .ffn_hidden_size = 1024};
    expect_no_higher_bounds(scenario, seed, gaps);
  }
  EXPECT_GT(gaps.first.size(), 10u);
}

// ZeRO-2 reduces the gradients of all experts in every microbatch, which takes longer than the
// kernels do. A bound without those reductions is below half of the step.
TEST(PlanBounds, CountTheReductionOfEveryLayerWithShardedGradients) {
  const Scenario scenario = parse_scenario(
      R"({"model": "gpt-oss-120b", "topology": "dgx-h200", "stack": "megatron-core",
          "plan": {"dp": 256, "ep": 8, "micro_batch_size": 2, "zero_stage": 2},
          "training": {"global_batch_size": 2048, "seq_len": 4096}})",
      Library{STEPCAST_SOURCE_DIR});
  const PlanBound bound = PlanBounds(scenario).of(scenario.plan);
  const Seconds step = predict(scenario).report.step_time;
  EXPECT_EQ(bound.line, BoundLine::kData);
  EXPECT_GT(bound.step_time, step * 0.55);
  EXPECT_LE(bound.step_time, step);
}

struct Estimated {
  PlanBound bound;
  Report report;

  double time_ratio() const { return (bound.step_time + bound.likely_delay) / report.step_time; }
};

Estimated estimated(const std::string& model, const std::string& topology, const std::string& plan,
                    int batch) {
  const Scenario scenario = parse_scenario(
      R"({"stack": "megatron-core", "model": ")" + model + R"(", "topology": ")" + topology +
          R"(", "plan": {)" + plan + R"(}, "training": {"seq_len": 4096, "global_batch_size": )" +
          std::to_string(batch) + "}}",
      Library{STEPCAST_SOURCE_DIR});
  PlanBounds bounds(scenario);
  return {bounds.sharpened(scenario.plan, bounds.of(scenario.plan)), predict(scenario).report};
}

// Each microbatch gathers a layer twice and reduces it once. With fp32 gradients, a bound without
// the gathers is half of the step.
TEST(PlanBounds, CountBothAllGathersOfEveryLayerWithShardedWeights) {
  const Estimated plan = estimated("llama3-70b", "dgx-b300", R"("dp": 512, "zero_stage": 3, "tp": 2,
                "sequence_parallel": true, "micro_batch_size": 1)",
                                   1024);
  EXPECT_EQ(plan.bound.line, BoundLine::kData);
  EXPECT_GT(plan.bound.step_time, plan.report.step_time * 0.8);
  EXPECT_LE(plan.bound.step_time, plan.report.step_time);
}

// Gemma's head has over three times the weights of a layer, and is prefetched during the last one.
TEST(PlanBounds, DoNotChargeEveryLayerForTheAllGatherOfTheHead) {
  const Estimated plan =
      estimated("gemma3-27b", "dgx-b300", R"("dp": 2048, "zero_stage": 3)", 2048);
  EXPECT_EQ(plan.bound.line, BoundLine::kData);
  EXPECT_LE(plan.bound.step_time, plan.report.step_time);
}

// The backward pass gathers from ZeRO++'s secondary copy on its own stream, beside the reductions.
TEST(PlanBounds, DoNotAddTheAllGathersOfTheSecondaryCopyToTheReductions) {
  for (const std::string group : {"8", "64", "256"}) {
    const Estimated plan =
        estimated("llama3-70b", "dgx-b300",
                  R"("dp": 512, "tp": 2, "zero_stage": 3, "secondary_group": )" + group, 512);
    EXPECT_LE(plan.bound.step_time, plan.report.step_time) << group;
  }
}

// In both plans, one microbatch's backward pass is far too short to hide the gradients.
TEST(PlanBounds, EstimateTheGradientsThatNoPassHides) {
  for (const char* const replicas :
       {R"("zero_stage": 1, "overlap_grad_reduce": true, "overlap_param_gather": true)",
        R"("zero_stage": 3, "shard_group": 4)"}) {
    const Estimated plan = estimated(
        "llama3-70b", "dgx-b300",
        std::string(R"("tp": 2, "sequence_parallel": true, "dp": 2048, )") + replicas, 2048);
    EXPECT_LT(plan.bound.step_time, plan.report.step_time * 0.7) << replicas;
    EXPECT_NEAR(plan.time_ratio(), 1, 0.15) << replicas;
  }
}

TEST(PlanBounds, EstimateTheCacheAndTheBuffersThatExpertsAndShardsNeed) {
  for (const char* const sharding :
       {R"("zero_stage": 1, "ep": 8, "micro_batch_size": 2)",
        R"("zero_stage": 3, "ep": 2, "micro_batch_size": 2, "dispatcher": "all_gather")"}) {
    const Estimated plan =
        estimated("qwen3-30b-a3b", "dgx-h200", std::string(R"("dp": 64, )") + sharding, 512);
    const double occupied = plan.report.memory.front().occupied_share();
    EXPECT_LT(plan.bound.memory_share, occupied - 0.08) << sharding;
    EXPECT_NEAR(plan.bound.likely_memory_share(), occupied, 0.03) << sharding;
  }
}

void expect_bounds_of(const std::string& plan, const std::string& training,
                      const std::string& topology = "dgx-h100") {
  const Scenario scenario =
      parse_scenario(R"({"model": "llama2-7b", "stack": "megatron-core", "topology": ")" +
                         topology + R"(", "plan": {)" + plan +
                         R"(}, "training": {"global_batch_size": 2, )" + training + "}}",
                     Library{STEPCAST_SOURCE_DIR});
  PlanBounds bounds(scenario);
  const PlanBound bound = bounds.sharpened(scenario.plan, bounds.of(scenario.plan));
  const Report report = predict(scenario).report;
  EXPECT_LE(bound.step_time, report.step_time * kRounding) << plan << training;
  EXPECT_LE(bound.memory_share, report.memory[report.fullest_stage].share()) << plan << training;
}

// One frozen layer divides the two-layer model, and two divide the last stage of the optimizer's
// small pipeline, whose 8 layers would be extrapolated to 2 * (8 - 1) trained ones.
TEST(PlanBounds, HoldIfOnlyTheFirstFewLayersAreFrozen) {
  expect_bounds_of(R"("tp": 2, "dp": 1, "micro_batch_size": 2, "recompute": "full")",
                   R"("seq_len": 4096, "frozen": {"embedding": true, "layers": 1})");
  expect_bounds_of(R"("pp": 4, "dp": 1)", R"("seq_len": 512, "frozen": {"layers": 2})");
}

// With sequence parallelism, the embedding's backward pass begins with an all-gather. It is
// launched and awaited once, not once for each of the 32 layers.
TEST(PlanBounds, DoNotChargeEveryLayerForTheEmbeddingsAllGather) {
  expect_bounds_of(R"("tp": 4, "dp": 2, "sequence_parallel": true, "zero_stage": 2)",
                   R"("seq_len": 128)");
  expect_bounds_of(R"("tp": 4, "dp": 1, "micro_batch_size": 2, "sequence_parallel": true)",
                   R"("seq_len": 4096, "adapters": {"rank": 16, "also_trained": ["embedding"]})",
                   "a100-pcie-8");
}

}  // namespace
}  // namespace stepcast
