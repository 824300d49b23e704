#include <gtest/gtest.h>

#include "sim/apps/choose/search/plan_space.h"
#include "sim/apps/choose/search/search_text.h"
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

}  // namespace
}  // namespace stepcast
