// Searches of stacks that name a framework: the space, its bounds, and the ranking.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <random>
#include <set>

#include "sim/apps/choose/search/candidates.h"
#include "sim/apps/choose/search/plan_timer.h"
#include "sim/apps/choose/search/ranking.h"
#include "sim/apps/choose/search/search.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/stage_plan.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

constexpr const char* kDenseModel =
    R"({"name": "dense", "num_layers": 7, "hidden_size": 2048, "num_heads": 4, "vocab_size": 32000,
        "position_embedding": "rotary"})";
constexpr const char* kMoeModel =
    R"({"name": "moe", "num_layers": 5, "hidden_size": 1024, "num_heads": 2, "vocab_size": 32000,
        "position_embedding": "rotary", "linear_bias": false, "num_experts": 16,
        "num_experts_per_tok": 2})";

OpenScenario question_for(const std::string& stack, const std::string& model, int gpus = 16) {
  return load_open_scenario(R"({"topology": "dgx-h100", "stack": ")" + stack + R"(", "model": )" +
                                model +
                                R"(, "training": {"global_batch_size": 64, "seq_len": 4096}})",
                            Library{STEPCAST_SOURCE_DIR}, gpus);
}

SearchOptions options_of(const OpenScenario& question) {
  return {.techniques = OptionalSearchAxes::of(question.scenario)};
}

/// Returns the plans of `count` random families.
std::vector<Plan> sampled_plans(const Scenario& scenario, std::size_t count) {
  const OptionalSearchAxes axes = OptionalSearchAxes::of(scenario);
  const PlanPattern any;
  const PlanSpace space(scenario, any, axes);
  std::vector<PlanFamily> families(1);
  for (PlanFamily family{}; space.next(family);) families.push_back(family);
  std::mt19937 random(1);
  std::vector<Plan> plans;
  for (std::size_t found = 0; found < count;) {
    const std::size_t before = plans.size();
    space.for_each_plan(families[random() % families.size()], [&](const Plan& plan) {
      if (plan.recompute != Recompute::kToFit) plans.push_back(plan);
    });
    found += plans.size() > before ? 1 : 0;
  }
  return plans;
}

TEST(FrameworkSearch, GivesTheTrainerOnlyDataParallelismIncludingFsdp) {
  const Scenario scenario = question_for("transformers", kDenseModel).scenario;
  std::set<std::int64_t> stages;
  for_each_plan(scenario, {}, OptionalSearchAxes::of(scenario), [&](const Plan& plan) {
    EXPECT_EQ(plan.dp, 16) << to_text(plan);
    stages.insert(plan.zero_stage);
  });
  EXPECT_TRUE(stages.contains(0) && stages.contains(3));
}

TEST(FrameworkSearch, TriesUnevenStagesDispatchersAndOverlapUnderMegatron) {
  const std::vector<Plan> plans =
      sampled_plans(question_for("megatron-core", kMoeModel).scenario, 100);
  const auto has = [&](auto property) { return std::ranges::any_of(plans, property); };
  EXPECT_TRUE(has([](const Plan& p) { return p.pp > 1 && p.stages && !p.stages->layout.empty(); }));
  EXPECT_TRUE(
      has([](const Plan& p) { return p.experts.dispatcher == ExpertPlan::Dispatcher::kByNode; }));
  EXPECT_TRUE(has([](const Plan& p) { return p.experts.overlap; }));
  EXPECT_TRUE(has([](const Plan& p) { return p.tp_overlap == TensorOverlap::kRing; }));
  EXPECT_TRUE(has([](const Plan& p) { return p.cp > 1; }));
  EXPECT_TRUE(has([](const Plan& p) { return p.recompute == Recompute::kModules; }));
}

/// Simulates random plans until `count` have fitted with the search's headroom, and returns the
/// largest fraction by which one is faster than the search's winner.
double gain_of_random_plans(const OpenScenario& question, std::size_t count) {
  const SearchResult result = search({question}, options_of(question));
  const FoundPlan& best = result.plans.front();
  Scenario scenario = question.scenario;
  for (const Problem& problem : check_framework(scenario.software.framework, scenario, best.plan))
    EXPECT_FALSE(problem.path.starts_with("plan")) << problem.text();
  PlanBounds bounds(question.scenario);
  PlanTimer timer(scenario);
  std::vector<Plan> plans = sampled_plans(scenario, 2 * count);
  std::mt19937 random(2);
  double gain = -1;
  for (std::size_t left = plans.size(); count > 0 && left > 0; --left) {
    std::swap(plans[random() % left], plans[left - 1]);
    scenario.plan = plans[left - 1];
    const std::string where = scenario.model.name + ": " + to_text(scenario.plan);
    const Job job = write_programs(scenario);
    const Report memory = predict_memory(scenario, job);
    const double share = memory.memory[memory.fullest_stage].share();
    const PlanBound bound = bounds.sharpened(scenario.plan, bounds.of(scenario.plan));
    EXPECT_LE(bound.memory_share, share) << where;
    if (share > 1 - result.headroom) continue;
    --count;
    const Seconds step = timer.report(scenario, job, predict_memory(scenario, job)).step_time;
    EXPECT_LE(bound.step_time.value(), step.value() * (1 + 1e-9)) << where;
    gain = std::max(gain, 1 - step / best.step_time);
  }
  EXPECT_EQ(count, 0u) << scenario.model.name << " has too few plans that fit";
  return gain;
}

// STEPCAST_PLANS=250 tries that many plans for each question, and adds shipped models.
TEST(FrameworkSearch, NoRandomPlanIsBelowItsBoundsOrBeatsTheWinner) {
  const char* const plans = std::getenv("STEPCAST_PLANS");
  std::vector<std::pair<const char*, int>> models = {{kDenseModel, 16}, {kMoeModel, 16}};
  if (plans) models.insert(models.end(), {{R"("llama3-8b")", 32}, {R"("qwen3-30b-a3b")", 64}});
  for (const char* const stack : {"megatron-core", "torchtitan"})
    for (const auto& [model, gpus] : models) {
      const OpenScenario question = question_for(stack, model, gpus);
      const double gain = gain_of_random_plans(question, plans ? std::stoul(plans) : 20);
      EXPECT_LE(gain, kSearchMargin) << stack << ", " << question.scenario.model.name;
      if (plans) std::cout << stack << ", " << question.scenario.model.name << ": " << gain << "\n";
    }
}

TEST(FrameworkSearch, SimulatesFewVariantsOfOneLayoutAndStillFindsTheBest) {
  OpenScenario question = question_for("megatron-core", R"("llama3-70b")", 256);
  question.scenario.training.global_batch_size = 256;
  question.scenario.training.seq_len = 8192;
  // With these activations, the best layout has more variants than the usual effort simulates.
  question.scenario.traits.contiguous_qkv = false;
  SearchOptions options = options_of(question);
  options.keeps_variants = true;
  const SearchResult usual = search({question}, options);
  options.effort = 4;
  const SearchResult thorough = search({question}, options);
  const auto variants = [&](const SearchResult& result) {
    return std::ranges::count_if(result.plans, [&](const FoundPlan& found) {
      return CandidateQueue::are_variants(usual.plans.front().plan, found.plan);
    });
  };
  EXPECT_LT(variants(usual), variants(thorough));
  EXPECT_NEAR(usual.plans.front().figure / thorough.plans.front().figure, 1, 0.005);
}

TEST(FrameworkSearch, KeepsItsHeadroomUnlessNoPlanCan) {
  const OpenScenario question = question_for("transformers", R"("llama3-8b")", 8);
  SearchOptions options = options_of(question);
  options.headroom = 0.6;
  const SearchResult roomy = search({question}, options);
  EXPECT_EQ(roomy.headroom, 0.6);
  for (const FoundPlan& plan : roomy.plans) EXPECT_LE(plan.memory_share, 0.4);
  options.headroom = 0.97;  // Even with offload, activations take more than 2.4 of 80 GiB.
  const SearchResult full = search({question}, options);
  EXPECT_EQ(full.headroom, 0);
  EXPECT_FALSE(full.plans.empty());
}

TEST(FrameworkSearch, OffloadsWhereNothingElseFits) {
  const OpenScenario question = question_for("transformers", R"("llama3-8b")", 1);
  const SearchResult result = search({question}, options_of(question));
  ASSERT_FALSE(result.plans.empty());
  EXPECT_NE(result.plans.front().plan.replicas.offload, Offload::kNone);
}

FoundPlan plan_taking(double seconds, double memory_share, std::int64_t tp) {
  FoundPlan found;
  found.plan.tp = tp;
  found.figure = seconds;
  found.memory_share = memory_share;
  return found;
}

std::vector<double> ranked_times(std::vector<FoundPlan> plans) {
  SearchResult result;
  result.questions.resize(1);
  result.plans = std::move(plans);
  rank_plans(result, {});
  std::vector<double> times;
  for (const FoundPlan& plan : result.plans) times.push_back(plan.figure);
  return times;
}

TEST(SearchRanking, PrefersAPlanWithRoomToATightOneThatIsBarelyFaster) {
  EXPECT_EQ(ranked_times({plan_taking(100, 0.94, 1), plan_taking(101, 0.7, 2)}),
            (std::vector<double>{101, 100}));
  EXPECT_EQ(ranked_times({plan_taking(100, 0.94, 1), plan_taking(103, 0.7, 2)}),
            (std::vector<double>{100, 103}));
  EXPECT_EQ(ranked_times({plan_taking(100, 0.8, 1), plan_taking(101, 0.3, 2)}),
            (std::vector<double>{100, 101}));
}

TEST(SearchRanking, HidesASlowerVariantUnlessItRelievesTightMemory) {
  EXPECT_EQ(ranked_times({plan_taking(100, 0.6, 1), plan_taking(101, 0.5, 1)}),
            (std::vector<double>{100}));
  EXPECT_EQ(ranked_times(
                {plan_taking(100, 0.94, 1), plan_taking(101, 0.93, 1), plan_taking(104, 0.6, 1)}),
            (std::vector<double>{100, 104}));
}

}  // namespace
}  // namespace stepcast
