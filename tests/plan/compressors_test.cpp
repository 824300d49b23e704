// Tests when gradient compression reduces traffic, and which of its settings a plan accepts.
#include "sim/plan/compressors.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

std::string problems_of(const std::string& json) {
  const JsonDocument document = parse_json(json, "t.json");
  Problems problems;
  read_plan(document.root(), problems);
  std::string text;
  for (const Problem& problem : problems.all()) text += problem.text() + "\n";
  return text;
}

// All-gathered data grows with the n ranks. Top-k values with indices save traffic below a density
// of 1 / n, and 8-bit values with scales on fewer than 8 ranks.
TEST(Compressors, PayBelowTheirLimits) {
  const GradientCompression largest{.method = "top_k", .density = 1.0 / 64},
      bytes{.method = "int8"};
  EXPECT_DOUBLE_EQ(traffic_beside_a_ring(largest, 64), 1);
  EXPECT_LT(traffic_beside_a_ring(largest, 63), 1);
  EXPECT_LT(traffic_beside_a_ring(bytes, 7), 1);
  EXPECT_GT(traffic_beside_a_ring(bytes, 8), 1);
}

TEST(Compressors, TakeTheirOwnFieldsAlone) {
  EXPECT_EQ(problems_of(R"({"dp": 2, "gradient_compression": {"method": "power_sgd", "rank": 2}})"),
            "");
  const std::string problems =
      problems_of(R"({"dp": 2, "gradient_compression": {"method": "int8", "density": 0.1}})");
  EXPECT_NE(problems.find("requires method \"top_k\""), std::string::npos) << problems;
}

}  // namespace
}  // namespace stepcast
