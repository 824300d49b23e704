// The table of features that exclude each other.
#include "sim/plan/rules/compatibility.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

std::vector<Problem> problems_of(const Plan& plan, const Training& training = {}) {
  const Model model{.name = "m", .num_layers = 2};
  return check_compatibility(model, layer_types(model), plan, training, {});
}

TEST(Compatibility, AnUnsupportedPairNamesBothFieldsTheReasonAndAFix) {
  const Plan plan{.dp = 2, .replicas = {.offload = Offload::kOptimizer}};
  EXPECT_TRUE(problems_of(plan).empty());
  const std::vector<Problem> problems = problems_of(plan, {.optimizer = "muon"});
  ASSERT_EQ(problems.size(), 1U);
  EXPECT_TRUE(problems.front().unsupported);
  EXPECT_EQ(problems.front().text(),
            "plan.offload = \"optimizer\": optimizer offload is not supported with Muon "
            "(training.optimizer = \"muon\"), since the CPU updates fp32 moments only; remove "
            "offload, or use \"adam\"");
}

TEST(Compatibility, AnInvalidPairIsNoLimitOfTheSimulator) {
  Plan plan{.dp = 2, .zero_stage = 3};
  plan.overlap_grad_reduce = true;
  const std::vector<Problem> problems = problems_of(plan);
  ASSERT_EQ(problems.size(), 1U);
  EXPECT_FALSE(problems.front().unsupported);
}

TEST(Compatibility, FewPairsOfTheMainFeaturesAreUnsupported) {
  const std::string matrix = support_matrix();
  int cells = 0;
  for (std::size_t at = 0; (at = matrix.find(" U |", at + 1)) != std::string::npos;) ++cells;
  EXPECT_GT(cells, 0);
  EXPECT_LE(cells / 2, 8);
}

}  // namespace
}  // namespace stepcast
