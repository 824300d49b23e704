// Compares each rewrite with what PyTorch has recorded for the script that was edited by hand.
#include <gtest/gtest.h>

#include "sim/apps/choose/advice/patch_check.h"
#include "sim/workload/recorded_step.h"
#include "tests/advice/stored_scripts.h"

namespace stepcast::advice {
namespace {

struct HandEdit {
  std::string model, before, rule;
  double time_error = 0.15;  ///< relative to the change of the step time
  double memory_error = 0.05;
};

std::ostream& operator<<(std::ostream& out, const HandEdit& edit) {
  return out << edit.model << "_" << edit.rule;
}

class Rewrite : public testing::TestWithParam<HandEdit> {};

TEST_P(Rewrite, EqualsTheCaptureOfTheEditedScript) {
  const HandEdit& edit = GetParam();
  const Rule& rule = rule_named(edit.rule);
  const Scenario before = stored_script(edit.model + "-" + edit.before),
                 after = stored_script(edit.model + "-" + edit.rule);
  const Report original = predict(before).report, captured = predict(after).report;
  EditedScript script(before, before.recorded->origin.file);
  ASSERT_TRUE(script.find(rule, original));
  const std::string line = script.find(rule, original)->edit.sources.at(0).text;
  EXPECT_EQ(std::ranges::count(marked_lines(edit.rule), line), 1) << line;
  const Edit found = script.find(rule, original)->edit;
  EXPECT_TRUE(found.numerics == Numerics::kSame || !found.caveat.empty()) << "it states no risk";
  EXPECT_FALSE(EditedScript(after, after.recorded->origin.file).find(rule, captured));
  ASSERT_TRUE(script.apply(rule, original));
  const Report rewritten = predict(script.scenario(original)).report;
  EXPECT_NEAR(
      (original.step_time - rewritten.step_time) / (original.step_time - captured.step_time), 1,
      edit.time_error);
  EXPECT_NEAR(script.busy_time(original) / rewritten.busy_time, 1, 1e-6);
  EXPECT_NEAR(rewritten.step_time / captured.step_time, 1, edit.time_error / 5);
  EXPECT_NEAR(rewritten.memory[0].peak.total / captured.memory[0].peak.total, 1, edit.memory_error);
  // Fragmentation depends on the exact order of frees, which a rewrite only approximates.
  EXPECT_NEAR(rewritten.memory[0].reserved / captured.memory[0].reserved, 1,
              0.1 + edit.memory_error);
}

const HandEdit kHandEdits[] = {
    {"decoder", "none", "autocast"},
    {"decoder", "autocast", "sdpa"},
    {"decoder", "sdpa", "pad_size"},
    {"decoder", "pad_size", "fused_optimizer"},
    {"decoder", "fused_optimizer", "loop_over_weights"},
    {"decoder", "loop_over_weights", "host_reads"},
    {"decoder", "host_reads", "checkpointing"},
    // The gain of compilation is shown as a range.
    {"decoder", "host_reads", "compile", 0.3, 0.15},
    {"decoder", "compile", "compile_loss", 0.3, 0.15},
    {"images", "none", "autocast"},
    {"images", "autocast", "channels_last"},
    {"images", "channels_last", "compile", 0.3, 0.15},
    {"ddp", "none", "no_sync"},
    {"ddp", "no_sync", "shard_optimizer"},
};

INSTANTIATE_TEST_SUITE_P(Rules, Rewrite, testing::ValuesIn(kHandEdits),
                         testing::PrintToStringParamName());

}  // namespace
}  // namespace stepcast::advice
