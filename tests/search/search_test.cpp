// The search against simulating everything, which is its oracle.
#include "sim/apps/choose/search/search.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <random>

#include "sim/apps/choose/search/search_answer.h"
#include "sim/predict/load/load_scenario.h"
#include "tests/search/random_question.h"

namespace stepcast {
namespace {

constexpr double kAnyEffort = 1e6;

SearchResult searched(const OpenScenario& question, bool exhaustive, Goal goal = Goal::kTime) {
  SearchOptions options{.goal = goal, .top = 2, .effort = kAnyEffort, .exhaustive = exhaustive};
  options.pattern.values.cp = 1;
  options.pattern.pin("cp");
  return search({question}, options);
}

/// Returns the report of a search, without its counts of examined plans.
std::string text_of(SearchResult result) {
  result.counts = {};
  return to_json(search_answer(result));
}

/// STEPCAST_QUESTIONS=200 tries more than the suite has time for.
std::size_t num_questions() {
  const char* const text = std::getenv("STEPCAST_QUESTIONS");
  return text ? std::stoul(text) : 4;
}

std::size_t count_plans(const OpenScenario& question, const SearchOptions& options) {
  std::size_t count = 0;
  for_each_plan(question.scenario, options.pattern, options.techniques,
                [&](const Plan&) { ++count; });
  return count;
}

/// Fixes one field after the other at a value by chance, until few plans are left.
SearchOptions few_plans_of(const OpenScenario& question, std::uint32_t seed) {
  constexpr std::size_t kMost = 500;
  std::mt19937 random(seed);
  SearchOptions options{
      .goal = one_of(random, {Goal::kTime, Goal::kTime, Goal::kRent, Goal::kEnergy}),
      .within = one_of(random, {0.0, 0.05, 0.2}),
      .top = 2,
      .techniques = random_techniques(seed),
      .effort = kAnyEffort};
  Plan& plan = options.pattern.values;
  plan.micro_batch_size = one_of(random, {1, 2});
  plan.recompute = one_of(random, {Recompute::kNone, Recompute::kFull});
  plan.tp = one_of(random, {1, 2, 4});
  for (const char* const field : {"recompute", "micro_batch_size", "tp"}) {
    if (count_plans(question, options) <= kMost) break;
    options.pattern.pin(field);
  }
  return options;
}

TEST(Search, AnswersAsIfAllPlansWereSimulated) {
  std::size_t asked = 0;
  for (std::uint32_t seed = 21; asked < num_questions(); ++seed) {
    const OpenScenario question = random_question(seed);
    SearchOptions options = few_plans_of(question, seed);
    if (const std::size_t plans = count_plans(question, options); plans == 0 || plans > 500)
      continue;
    ++asked;
    const SearchResult best_first = search({question}, options);
    options.exhaustive = true;
    const SearchResult all = search({question}, options);
    EXPECT_EQ(text_of(best_first), text_of(all)) << "question " << seed;
    EXPECT_LE(best_first.counts.simulated, all.counts.simulated);
    EXPECT_EQ(all.counts.bounded, 0);
    EXPECT_EQ(best_first.counts.plans, all.counts.plans);
  }
}

TEST(Search, OfAComposedModelFindsWhatTryingAllPlansFinds) {
  const OpenScenario question{
      .scenario =
          parse_scenario(R"({"model": "tiny-vit", "topology": "dgx-h100", "stack": "megatron-core",
      "plan": {"dp": 2}, "training": {"global_batch_size": 4}})",
                         Library{STEPCAST_SOURCE_DIR})};
  const SearchResult all = searched(question, true);
  EXPECT_GT(all.counts.simulated, 50);
  EXPECT_EQ(text_of(searched(question, false)), text_of(all));
}

TEST(Search, FindsTheLeastEnergyAndRent) {
  for (const Goal goal : {Goal::kRent, Goal::kEnergy}) {
    const OpenScenario question = random_question(31);
    EXPECT_EQ(text_of(searched(question, false, goal)), text_of(searched(question, true, goal)));
  }
}

// Twice the GPUs are faster but cost more, so they win only if a saved day is worth enough.
TEST(Search, DaysCountBesideTheRentAsMuchAsTheUserSays) {
  std::vector<OpenScenario> questions(2, random_question(31));
  questions[1].scenario.num_gpus *= 2;
  SearchOptions options{.goal = Goal::kRent, .within = 0, .top = 1};
  options.pattern.values.cp = 1;
  options.pattern.pin("cp");
  const FoundPlan cheap = search(questions, options).plans.front();
  options.value_per_day = Dollars(1e9);
  const FoundPlan fast = search(questions, options).plans.front();
  EXPECT_EQ(cheap.question, 0u);
  EXPECT_EQ(fast.question, 1u);
  EXPECT_LT(fast.step_time, cheap.step_time);
}

TEST(Search, CountsEveryPlanOnce) {
  const SearchResult result = searched(random_question(41), false);
  const SearchCounts& counts = result.counts;
  EXPECT_EQ(counts.plans, counts.too_large + counts.bounded + counts.estimated + counts.simulated +
                              counts.failed);
}

TEST(Search, TakesTheOwnPlanForTheGpusThatItIsFor) {
  const Library library{STEPCAST_SOURCE_DIR};
  const std::string name = "gpt-22b-8xa100-selective";
  const std::vector<OpenScenario> questions = {load_open_scenario(name, library, 16),
                                               load_open_scenario(name, library, 8)};
  EXPECT_FALSE(questions[0].has_plan);
  SearchOptions options{.within = 0, .top = 1};
  options.pattern = read_plan_pattern("tp 8, recompute selective");
  const SearchResult result = search(questions, options);
  ASSERT_TRUE(result.own && result.own->found);
  EXPECT_EQ(result.own->found->question, 1u);
}

// 14 layers don't divide into 8 stages; with embedding and loss they are 16.
TEST(Search, StagesOfTheEndsHoldALayerLessWhereThatGivesMoreChoice) {
  const auto question = [](const std::string& plan) {
    return load_open_scenario(
        R"({"model": {"name": "m", "num_layers": 14, "hidden_size": 2048, "num_heads": 16, "vocab_size": 32000,
                      "max_positions": 2048},
            "topology": "dgx-a100-80g", "num_gpus": 16, "stack": "megatron-core", )" +
            plan + R"("training": {"global_batch_size": 16, "seq_len": 2048}})",
        Library{.root = STEPCAST_SOURCE_DIR});
  };
  SearchOptions options;
  options.pattern = read_plan_pattern("pp 8");
  const SearchResult found = search({question("")}, options);
  ASSERT_FALSE(found.plans.empty());
  EXPECT_EQ(found.plans.front().plan.stage_balance, StageBalance::kEndsMinusOne);
  EXPECT_THROW(search({question(R"("plan": {"dp": 16}, )")}, options), Error)
      << "the plan has its say";
}

}  // namespace
}  // namespace stepcast
