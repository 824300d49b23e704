#include "sim/advice/advice.h"

#include <gtest/gtest.h>

#include <set>

#include "sim/advice/advice_report.h"
#include "sim/workload/recorded_step.h"
#include "tests/advice/stored_scripts.h"

namespace stepcast {
namespace {

Advice advice_for(const std::string& name, double gibibytes = 80,
                  const AdviceOptions& options = {}) {
  Scenario scenario = stored_script(name);
  scenario.topology.device.memory_capacity =
      Bytes(static_cast<std::int64_t>(gibibytes * (1 << 30)));
  return advise(scenario, predict(scenario).report, options);
}

std::set<std::string_view> rules_in(const Advice& advice) {
  std::set<std::string_view> names;
  for (const PricedEdit& row : advice.edits) names.insert(row.edit.rule);
  for (const Edit& edit : advice.unpriced) names.insert(edit.rule);
  for (const MinorEdit& minor : advice.minor) names.insert(minor.edit.rule);
  return names;
}

TEST(Advice, RowsAccumulateFromTheBestEdit) {
  const Advice advice = advice_for("decoder-none");
  EXPECT_EQ(rules_in(advice),
            (std::set<std::string_view>{"autocast", "sdpa", "pad_size", "fused_optimizer",
                                        "loop_over_weights", "host_reads", "compile"}));
  EXPECT_EQ(advice.edits.at(0).edit.numerics, Numerics::kPrecision);
  EXPECT_EQ(advice.edits.at(0).alternatives.at(0).edit.rule, "tf32");
  EXPECT_EQ(advice.edits.at(1).edit.rule, "sdpa");
  EXPECT_EQ(advice.edits.at(2).edit.rule, "pad_size");
  Seconds before = advice.captured.step_time;
  for (const PricedEdit& row : advice.edits) {
    EXPECT_GT(row.speedup, 1);
    EXPECT_DOUBLE_EQ(std::exchange(before, row.after.step_time) / row.after.step_time, row.speedup);
    EXPECT_FALSE(row.edit.rule == "compile" && row.is_firm());
  }
  EXPECT_NEAR(advice.captured.rent / advice.edited().rent, advice.speedup(), 1e-9);
}

TEST(Advice, ATunedScriptHasNoFinding) {
  EXPECT_TRUE(rules_in(advice_for("decoder-compile")).empty());
}

TEST(Advice, AJobThatDoesNotFitGetsTheEditsThatMakeItFit) {
  EXPECT_FALSE(rules_in(advice_for("decoder-host_reads")).contains("checkpointing"));
  const Advice advice = advice_for("decoder-host_reads", 4.2);
  EXPECT_GE(advice.captured.fit, Fit::kMayFit);
  EXPECT_TRUE(rules_in(advice).contains("checkpointing"));
  EXPECT_LE(advice.edited().fit, Fit::kTight);
}

TEST(Advice, LargerChangesAreNamedIfNoEditMakesItFit) {
  const Advice advice = advice_for("decoder-host_reads", 2.2);
  EXPECT_TRUE(advice_headline(advice).starts_with("the job does not fit"));
  for (const char* rule : {"expandable_segments", "large_logits", "smaller_microbatch"})
    EXPECT_TRUE(rules_in(advice).contains(rule)) << rule;
  EXPECT_TRUE(rules_in(advice_for("decoder-host_reads", 0.5)).contains("shard_model"));
}

TEST(Advice, UnwrappedBlocksAreNamedAtTheCallOfFsdp) {
  const Edit edit = advice_for("fsdp-none").unpriced.at(0);
  EXPECT_EQ(edit.change, "fully_shard(block) for each block first");
  EXPECT_EQ(edit.sources.at(0).text, marked_line("fsdp_wrap"));
}

TEST(Advice, ACheckReplacesTheEstimateOrSaysWhyNot) {
  const Scenario edited = stored_script("decoder-compile"),
                 same = stored_script("decoder-host_reads");
  const auto checked = [](const CaptureWithEdits& capture) {
    return advice_for("decoder-host_reads", 80, {.capture = capture});
  };
  const Advice advice = checked([&](const auto&) { return edited.recorded->origin.file; });
  EXPECT_TRUE(advice.edits.at(0).is_checked);
  EXPECT_NEAR(advice.edited().step_time / predict(edited).report.expected_step_time, 1, 1e-9);
  const Advice unchanged = checked([&](const auto&) { return same.recorded->origin.file; });
  EXPECT_TRUE(unchanged.warnings.at(0).text.ends_with("no effect on this script"));
  const Advice failed =
      checked([](const auto&) -> std::string { throw Error(ErrorKind::kInput, "it raised"); });
  EXPECT_FALSE(failed.edits.at(0).is_checked);
  EXPECT_TRUE(failed.warnings.at(0).text.ends_with("could not be checked: it raised"));
}

}  // namespace
}  // namespace stepcast
