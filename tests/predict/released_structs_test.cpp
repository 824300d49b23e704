// Users unpack the two-member structs of a Report with structured bindings, which stop compiling if
// a struct gains a member.
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "sim/stepcast.h"

namespace stepcast {
namespace {

TEST(ReleasedStructs, SharesAndAssumptionsUnpackIntoTwoNames) {
  const Report report =
      predict(load_scenario("dpo-qwen2.5-7b-2xl40s", Library{STEPCAST_SOURCE_DIR})).report;
  std::set<std::string> names;
  for (const auto& [name, time] : report.compute) names.insert(name);
  for (const auto& [topic, text] : report.facts->memory_assumptions) names.insert(topic);
  EXPECT_TRUE(names.contains("gemm"));
  EXPECT_TRUE(names.contains("loss"));
}

}  // namespace
}  // namespace stepcast
