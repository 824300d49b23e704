// stepcast tune as a user runs it.
#include <gtest/gtest.h>

#include "sim/base/json_document.h"
#include "tests/support/run_program.h"

namespace stepcast {
namespace {

ProgramRun tune(const std::string& scenario, std::vector<std::string> options) {
  options.insert(options.begin(),
                 {STEPCAST_BINARY, "tune",
                  std::string(STEPCAST_SOURCE_DIR) + "/scenarios/" + scenario + ".json"});
  return run_program(options);
}

/// A learning rate of 1e5 diverges, and one of 1e-9 hardly changes the weights.
TEST(TuneCommand, TrainsTheBestLearningRateLongest) {
  const ProgramRun run = tune("live-tiny-1", {"--live", "--vary", "learning_rate=1e5,3e-3,1e-9",
                                              "--trials", "3", "--steps", "9", "--json"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const JsonDocument document = parse_json(run.out, "stdout");
  EXPECT_EQ(document.root().member("best")->as_integer(), 1);
  const std::vector<JsonValue> trials = document.root().member("trials")->elements();
  ASSERT_EQ(trials.size(), 3u);
  EXPECT_EQ(trials[1].member("losses")->elements().size(), 2u);
  EXPECT_EQ(trials[2].member("losses")->elements().size(), 1u);
}

/// Twice the batch size takes half the steps. Both trials evaluate the same held-out sequences, so
/// with a negligible learning rate their losses are equal.
TEST(TuneCommand, BatchesOfAnySizeGetTheSameTokens) {
  const ProgramRun run =
      tune("live-tiny-1", {"--live", "--vary", "learning_rate=1e-12", "--vary",
                           "training.global_batch_size=8,16", "--steps", "2", "--json"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const JsonDocument document = parse_json(run.out, "stdout");
  const std::vector<JsonValue> trials = document.root().member("trials")->elements();
  ASSERT_EQ(trials.size(), 2u);
  const auto loss = [&](std::size_t i) {
    return trials[i].member("losses")->elements()[0].member("loss")->as_number().value_or(-1);
  };
  EXPECT_NEAR(loss(0), loss(1), 1e-5);
}

TEST(TuneCommand, ARoundHoldsAStepOfTheLargestBatch) {
  // One step of 32 sequences has the tokens of 4 steps of the scenario's 8.
  const ProgramRun run =
      tune("live-tiny-1", {"--live", "--vary", "global_batch_size=8,32", "--steps", "1"});
  EXPECT_NE(run.out.find(" 4 steps\n"), std::string::npos) << run.out << run.err;
}

TEST(TuneCommand, SaysThatEveryTrialDiverged) {
  const ProgramRun run =
      tune("live-tiny-1", {"--live", "--vary", "learning_rate=1e30,1e29", "--steps", "9"});
  EXPECT_EQ(run.exit_code, 7) << run.out;
  EXPECT_NE(run.out.find("diverged"), std::string::npos) << run.out;
  EXPECT_NE(run.err.find("try lower learning rates"), std::string::npos) << run.err;
  EXPECT_EQ(tune("live-tiny-1", {"--live", "--vary", "learning_rate=fast"}).exit_code, 2);
}

/// The scenario has dp = 2 on two ranks, so tp = 2 leaves dp = 1, unless the user insists.
TEST(TuneCommand, DerivesDpAgainForEachDegree) {
  const auto refuses = [](std::vector<std::string> options) {
    options.insert(options.end(), {"--vary", "plan.tp=1,2"});
    const ProgramRun run = tune("live-tiny-dp2", options);
    EXPECT_EQ(run.exit_code, 0) << run.err;
    return run.out.find("must be num_gpus") != std::string::npos;
  };
  EXPECT_FALSE(refuses({}));
  EXPECT_TRUE(refuses({"--set", "plan.dp=2"}));
}

TEST(TuneCommand, NamesAChangedScenarioInOneLine) {
  const ProgramRun run = tune("live-tiny-1", {"--live", "--vary", "learning_rate=1e-3", "--steps",
                                              "1", "--set", "name=mine"});
  EXPECT_TRUE(run.out.starts_with("mine, trained on ")) << run.out << run.err;
}

TEST(TuneCommand, PredictsWhatEachValueCosts) {
  const ProgramRun run =
      tune("opendiloco-1.1b-32xh100", {"--vary", "plan.between_sites.period=100,400,500"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_NE(run.out.find("Choose plan.between_sites.period=500: "), std::string::npos) << run.out;
}

TEST(TuneCommand, OptionsOfTrainingNeedLive) {
  EXPECT_EQ(tune("live-tiny-1", {"--vary", "plan.tp=1", "--trials", "3"}).exit_code, 2);
  EXPECT_EQ(tune("live-tiny-1", {}).exit_code, 2);
}

}  // namespace
}  // namespace stepcast
