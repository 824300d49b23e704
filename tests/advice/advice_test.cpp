#include "sim/apps/choose/advice/advice.h"

#include <gtest/gtest.h>

#include <set>

#include "sim/apps/choose/advice/advice_report.h"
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
  EXPECT_EQ(rules_in(advice), (std::set<std::string_view>{
                                  "autocast", "sdpa", "pad_size", "fused_optimizer",
                                  "loop_over_weights", "host_reads", "compile", "compile_loss"}));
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
  EXPECT_TRUE(rules_in(advice_for("decoder-compile_loss")).empty());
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

TEST(Advice, ASmallSavingCountsIfItMakesTheJobFit) {
  const Advice advice = advice_for("ddp-none", 2.42);
  EXPECT_TRUE(advice.withdrawn.empty());
  EXPECT_EQ(advice.edited().fit, Fit::kTight);
}

// The script accumulates three microbatches of two samples, which cannot be divided by four.
TEST(Advice, AMicrobatchIsNotDividedBelowOneSample) {
  EXPECT_TRUE(rules_in(advice_for("ddp-none", 2)).contains("smaller_microbatch"));
  EXPECT_FALSE(rules_in(advice_for("ddp-none", 1.5)).contains("smaller_microbatch"));
}

TEST(Advice, UnwrappedBlocksAreNamedAtTheCallOfFsdp) {
  const Edit edit = advice_for("fsdp-none").unpriced.at(0);
  EXPECT_EQ(edit.change, "fully_shard(block) for each block first");
  EXPECT_EQ(edit.sources.at(0).text, marked_line("fsdp_wrap"));
}

/// Returns a patcher whose every capture is the stored record `name`, or fails if `name` is empty.
ScriptPatcher patcher_giving(const std::string& name, ErrorKind failure = ErrorKind::kInput) {
  return {.add = [](const ScriptPatch&, const Edit&) { return ScriptPatch{}; },
          .capture =
              [=](const ScriptPatch&) {
                if (name.empty()) throw Error(failure, "it raised.\nTraceback");
                return stored_script(name).recorded->origin.file;
              },
          .save = [](ScriptPatch& patch, const std::string& file) { patch.file = file; },
          .saved_files = [] { return std::vector<std::string>{}; }};
}

Advice checked_with(const ScriptPatcher& patcher) {
  return advice_for("decoder-compile", 80, {.patcher = patcher});
}

TEST(Advice, AnEditInMemoryHasTheStepOfItsCaptureAndNoPatch) {
  const Advice advice = checked_with(patcher_giving("decoder-compile_loss"));
  EXPECT_TRUE(advice.edits.at(0).is_gain_checked);
  EXPECT_EQ(advice.patch(), nullptr);
  EXPECT_NEAR(advice.edits[0].after.step_time /
                  predict(stored_script("decoder-compile_loss")).report.expected_step_time,
              1, 1e-9);
}

TEST(Advice, APatchIsCapturedWithoutTheEditsInMemoryAndOtherPatchFilesAreNamed) {
  ScriptPatcher patcher = patcher_giving("");
  patcher.add = [](const ScriptPatch&, const Edit&) {
    return ScriptPatch{.unoffered = {{{"no_sync", {}}}, {}}, .last = {"hunks", "", "", true}};
  };
  patcher.capture = [](const ScriptPatch& patch) {
    EXPECT_NE(patch.unoffered.in_memory.empty(), patch.last.comparing_hunks.empty());
    return stored_script(patch.unoffered.in_memory.empty() ? "decoder-compile"
                                                           : "decoder-compile_loss")
        .recorded->origin.file;
  };
  patcher.saved_files = [] { return std::vector<std::string>{"1-compile_loss", "3-old"}; };
  const Advice advice = checked_with(patcher);
  EXPECT_EQ(advice.edits.at(0).patch.value().file, "1-compile_loss");
  EXPECT_NEAR(advice.patch()->step_time / advice.captured.step_time, 1, 1e-6);
  EXPECT_TRUE(advice.warnings.at(0).text.starts_with("this check has not written 3-old;"));
}

TEST(Advice, AnEditThatFailsItsCheckIsWithdrawnWithTheReason) {
  for (const auto& [record, reason] :
       {std::pair{"", "the edited script fails: it raised"},
        {"decoder-compile", "the edited script is 1.00 times as fast, and not 1."},
        // That record has the vocabulary without its 63 added rows, in two matrices of width 512.
        {"decoder-sdpa",
         "it would change the training: it trains 20,802,560 weights instead of 20,867,072"}}) {
    const Advice advice = checked_with(patcher_giving(record));
    EXPECT_TRUE(advice.edits.empty());
    EXPECT_TRUE(advice.withdrawn.at(0).reason.starts_with(reason)) << advice.withdrawn[0].reason;
  }
}

TEST(Advice, AnEditThatComputesOtherNumbersIsWithdrawn) {
  ScriptPatcher patcher = patcher_giving("");
  patcher.capture = [](const ScriptPatch&) -> std::string {
    throw Error(ErrorKind::kUnsupported,
                {Problem{.message = "2 is not 1", .code = kPatchDiffersCode}});
  };
  EXPECT_EQ(checked_with(patcher).withdrawn.at(0).reason,
            "it would change the training: 2 is not 1");
}

TEST(Advice, AnEditThatCannotBeCheckedKeepsItsEstimateAndSaysWhy) {
  const Advice advice = checked_with(patcher_giving("", ErrorKind::kUnsupported));
  EXPECT_FALSE(advice.edits.at(0).is_gain_checked);
  EXPECT_EQ(advice.edits[0].why_no_patch, "the edited script cannot be captured: it raised");
  EXPECT_EQ(advice.warnings.at(0).code, "edit_not_checked");
}

TEST(Advice, LinesOfThePatchedScriptAreShownAsThoseOfTheOriginal) {
  // Two lines are added before line 3, and lines 5 to 7 become one. The patched file's lines 1 to 9
  // thus come from these lines.
  const ScriptPatch patch{.hunks = {{"/a.py", 3, 0, "x\ny\n"}, {"/a.py", 5, 3, "z\n"}},
                          .paths = {{"a.py", "/a.py"}}};
  for (int line = 0; const int original : {1, 2, 3, 3, 3, 4, 5, 8, 9})
    EXPECT_EQ(
        patch.original(parse_source_location("a.py:" + std::to_string(++line) + " (in b/c.py:7)"))
            .text,
        "a.py:" + std::to_string(original) + " (in b/c.py:7)");
}

}  // namespace
}  // namespace stepcast
