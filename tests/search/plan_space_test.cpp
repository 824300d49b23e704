#include "sim/apps/choose/search/plan_space.h"

#include <gtest/gtest.h>

#include <map>
#include <set>

#include "sim/program/text.h"
#include "sim/stepcast.h"
#include "tests/search/random_question.h"

namespace stepcast {
namespace {

std::vector<Plan> plans_of(const Scenario& scenario, const PlanPattern& pattern = {}) {
  std::vector<Plan> plans;
  for_each_plan(scenario, pattern, {}, [&](const Plan& plan) { plans.push_back(plan); });
  return plans;
}

std::string programs_text(Scenario scenario, const Plan& plan) {
  scenario.plan = plan;
  std::string text = to_text(plan).substr(0, 0) + std::to_string(plan.tp) + " " +
                     std::to_string(plan.dp) + " " + std::to_string(plan.cp) + "\n";
  for (const Program& program : build_timed_programs(scenario).programs) text += to_text(program);
  return text;
}

TEST(PlanSpace, NoTwoPlansHaveTheSamePrograms) {
  for (const std::uint32_t seed : {1, 2, 3}) {
    const Scenario scenario = random_question(seed).scenario;
    std::map<std::string, std::string> seen;
    const std::vector<Plan> plans = plans_of(scenario);
    ASSERT_GT(plans.size(), 50u);
    for (std::size_t i = 0; i < plans.size(); i += 7) {
      const auto [at, is_new] =
          seen.try_emplace(programs_text(scenario, plans[i]), to_text(plans[i]));
      EXPECT_TRUE(is_new) << to_text(plans[i]) << " is " << at->second;
    }
  }
}

TEST(PlanSpace, APlanHasTheProgramsOfTheOneThatStandsForIt) {
  Scenario scenario = random_question(4).scenario;
  const auto expect_same = [&](const Plan& plan) {
    const Plan other = canonical(plan, scenario);
    EXPECT_FALSE(same_plan(plan, other)) << to_text(plan);
    EXPECT_EQ(programs_text(scenario, plan), programs_text(scenario, other)) << to_text(plan);
  };
  const std::int64_t gpus = scenario.num_gpus;
  expect_same({.pp = 1, .dp = gpus, .sequence_parallel = true});
  scenario.num_gpus = 4;
  expect_same({.tp = 4, .zero_stage = 1});
  expect_same({.tp = 4, .zero_stage = 3});
  expect_same({.tp = 4, .overlap_grad_reduce = true});
  expect_same(
      {.pp = 4, .schedule = "gpipe", .micro_batch_size = scenario.training.global_batch_size});
}

TEST(PlanSpace, TheFamilyLikeAPlanIsItsOwn) {
  const Scenario scenario = parse_scenario(
      R"({"model": "qwen3-30b-a3b", "topology": "dgx-h100", "stack": "megatron-core",
          "plan": {"dp": 64}, "training": {"global_batch_size": 256, "seq_len": 4096}})",
      Library{STEPCAST_SOURCE_DIR});
  const PlanPattern pattern;
  OptionalSearchAxes axes;
  axes.refinements = axes.shared_gradients = axes.context_parallel = true;
  const PlanSpace space(scenario, pattern, axes);
  int checked = 0;
  PlanFamily family{};
  for (int number = 0; space.next(family); ++number)
    if (number % 499 == 0)
      space.for_each_plan(family, [&](const Plan& plan) {
        ++checked;
        EXPECT_EQ(space.family_like(plan), family) << to_text(plan);
      });
  EXPECT_GT(checked, 100);
}

TEST(PlanSpace, APatternLeavesThePlansThatItNames) {
  const Scenario scenario = random_question(5).scenario;
  const PlanPattern pattern = read_plan_pattern("tp 2, recompute full, one_f_one_b");
  const std::vector<Plan> plans = plans_of(scenario, pattern);
  ASSERT_FALSE(plans.empty());
  for (const Plan& plan : plans) {
    EXPECT_EQ(plan.tp, 2);
    EXPECT_EQ(plan.recompute, Recompute::kFull);
    EXPECT_EQ(plan.schedule, "one_f_one_b");
  }
}

TEST(PlanSpace, WeightsAreSharedOutAmongAllOrWithinNodes) {
  Scenario scenario = random_question(5).scenario;
  scenario.topology.node.gpus = 2;
  std::set<std::int64_t> groups;
  for (const Plan& plan : plans_of(scenario, read_plan_pattern("tp 1, cp 1, pp 1, zero_stage 3")))
    groups.insert(plan.replicas.shard_group);
  EXPECT_EQ(groups, (std::set<std::int64_t>{0, 2}));
  const PlanPattern pairs = read_plan_pattern("tp 1, cp 1, pp 1, zero_stage 3, shard_group 2");
  ASSERT_FALSE(plans_of(scenario, pairs).empty());
  for (const Plan& plan : plans_of(scenario, pairs)) EXPECT_EQ(plan.sharers(), 2);
}

TEST(PlanSpace, ExpertsLieOnEveryNumberOfRanksThatSharesThemOut) {
  Scenario scenario = random_question(5).scenario;
  scenario.model.experts = {.count = 6, .per_token = 2, .ffn_hidden_size = 1024};
  std::set<std::int64_t> ranks;
  for (const Plan& plan : plans_of(scenario, read_plan_pattern("tp 1, cp 1, pp 1")))
    ranks.insert(plan.experts.ranks);
  EXPECT_EQ(ranks, (std::set<std::int64_t>{1, 2}));  // of 4, 8 or 16
  for (const Plan& plan : plans_of(scenario, read_plan_pattern("ep 2")))
    EXPECT_EQ(plan.experts.ranks, 2);
}

TEST(PlanPattern, ReadsWhatPlansArePrintedAs) {
  const Plan plan{.tp = 2,
                  .pp = 4,
                  .dp = 8,
                  .cp = 2,
                  .virtual_stages = 2,
                  .sequence_parallel = true,
                  .zero_stage = 1,
                  .schedule = "interleaved",
                  .micro_batch_size = 3,
                  .recompute = Recompute::kSelective,
                  .overlap_grad_reduce = true};
  EXPECT_EQ(to_text(read_plan_pattern(to_text(plan)).values), to_text(plan));
}

TEST(PlanPattern, SaysWhatItCannotRead) {
  const auto complaint = [](const std::string& text) {
    try {
      read_plan_pattern(text);
    } catch (const Error& error) {
      EXPECT_EQ(error.kind(), ErrorKind::kUsage);
      return std::string(error.what());
    }
    return std::string("none");
  };
  EXPECT_NE(complaint("tq 4").find("known: tp"), std::string::npos) << complaint("tq 4");
  EXPECT_NE(complaint("tp four").find("whole number"), std::string::npos);
  EXPECT_NE(complaint("tp 0").find("at least 1"), std::string::npos);
  EXPECT_NE(complaint("recompute some").find("selective"), std::string::npos);
  EXPECT_NE(complaint(" , ").find("names no field"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
