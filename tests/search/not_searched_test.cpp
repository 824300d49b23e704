#include <gtest/gtest.h>

#include "sim/apps/choose/search/plan_space.h"
#include "sim/apps/choose/search/search_answer.h"
#include "sim/plan/stage_plan.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};
constexpr const char* kMoe = "mixtral-8x7b-64xh100";

TEST(FieldsNotSearched, AreNamedUnderNotTried) {
  SearchResult result;
  result.questions = {load_scenario(kMoe, kShipped)};
  result.plans.emplace_back();
  const std::string text = certificate_paragraphs(result).back();
  EXPECT_NE(text.find("dispatcher, capacity_factor", text.find("Not tried")), std::string::npos)
      << text;
  result.questions = {load_scenario("gpt-22b-8xa100-full", kShipped)};
  EXPECT_EQ(certificate_paragraphs(result).back().find("ep_overlap"), std::string::npos);
}

TEST(FieldsNotSearched, ExcludeThePipelineSettingsThatASearchDrops) {
  Scenario scenario = load_scenario(kMoe, kShipped);
  StagePlan stages;
  stages.towers = {{.part = "text"}};
  stages.microbatch_group_size = 8;
  stages.post_validation = true;
  scenario.plan.stages = std::make_shared<const StagePlan>(stages);
  const auto fields = fields_not_searched(scenario, OptionalSearchAxes::of(scenario));
  EXPECT_EQ(std::ranges::count(fields, "microbatch_group_size"), 0);
  EXPECT_EQ(std::ranges::count(fields, "towers"), 0);
  EXPECT_EQ(std::ranges::count(fields, "post_validation"), 1);
}

}  // namespace
}  // namespace stepcast
