// Where ranks wait for MoE token dispatch and combine, the report says what could hide that.
#include <gtest/gtest.h>

#include "sim/stepcast.h"

namespace stepcast {
namespace {

std::string warning_of(const std::string& scenario) {
  return testing::PrintToString(
      predict(load_scenario(scenario, Library{STEPCAST_SOURCE_DIR})).report.warnings);
}

TEST(Report, SaysThatWaitsForExpertsCanBeHidden) {
  EXPECT_NE(warning_of("qwen3-30b-a3b-16xh100").find("wait for MoE token dispatch and combine"),
            std::string::npos);
  EXPECT_EQ(warning_of("deepseek-v3-2048xh800").find("experts"), std::string::npos);  // ep_overlap
  EXPECT_EQ(warning_of("mixtral-8x7b-64xh100").find("experts"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
