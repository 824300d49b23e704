// Choices of a page become changes of a scenario, or a sentence.
#include "sim/html/pages/controls.h"

#include <gtest/gtest.h>

#include "sim/base/error.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

using Changes = std::vector<std::string>;

class Controls : public ::testing::Test {
 protected:
  // tp 8, pp 4, dp 8
  const std::vector<Control> controls_ =
      controls_of(load_scenario("llama3-70b-256xh100", Library{.root = STEPCAST_SOURCE_DIR}));

  std::string refusal(const std::vector<Choice>& choices) const {
    try {
      changes_of(controls_, choices);
    } catch (const Error& error) {
      return error.what();
    }
    return "";
  }
};

TEST_F(Controls, BeginWithWhatTheScenarioHas) {
  for (const Control& control : controls_) {
    ASSERT_LT(control.chosen, control.values.size()) << control.field;
    EXPECT_EQ(
        changes_of(controls_, std::vector<Choice>{{control.field, control.values[control.chosen]}}),
        Changes{})
        << control.field;
  }
}

TEST_F(Controls, ReplicasFollowFromTheOthers) {
  EXPECT_EQ(changes_of(controls_, std::vector<Choice>{{"plan.tp", "4"}}),
            (Changes{"plan.tp=4", "plan.dp=16"}));
  EXPECT_EQ(changes_of(controls_, std::vector<Choice>{{"plan.pp", "8"}, {"num_gpus", "128"}}),
            (Changes{"num_gpus=128", "plan.pp=8", "plan.dp=2"}));
  EXPECT_EQ(changes_of(controls_, std::vector<Choice>{{"plan.micro_batch_size", "2"}}),
            (Changes{"plan.micro_batch_size=2"}));
}

TEST_F(Controls, ChangeExpertParallelismSequenceLengthAndPrecision) {
  EXPECT_NE(refusal({{"plan.ep", "1"}}), "") << "a dense model has no experts";
  const Library library{.root = STEPCAST_SOURCE_DIR};
  const char* name = "mixtral-8x7b-64xh100";
  const Scenario before = load_scenario(name, library);
  const std::vector<Choice> choices = {
      {"plan.ep", "2"},
      {"training.seq_len", std::to_string(before.training.seq_len / 2)},
      {"training.precision", "fp8"}};
  const Scenario after =
      load_changed_scenario(name, library, changes_of(controls_of(before), choices));
  EXPECT_EQ(after.plan.experts.ranks, 2);
  EXPECT_EQ(after.training.seq_len, before.training.seq_len / 2);
  EXPECT_EQ(precision_name(after.training.precision, after.training.formats.recipe), "fp8");
}

TEST_F(Controls, OfferNothingElse) {
  EXPECT_NE(refusal({{"plan.tp", "3"}}).find("plan.tp = 3 is not offered"), std::string::npos);
  EXPECT_NE(refusal({{"topology", "/etc/passwd"}}).find("no control for topology"),
            std::string::npos);
  EXPECT_NE(refusal({{"num_gpus", "16"}}).find("take 32 GPUs per model replica"),
            std::string::npos);
}

}  // namespace
}  // namespace stepcast
