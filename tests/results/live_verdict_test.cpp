#include <gtest/gtest.h>

#include "tools/cli/results/live_report.h"

namespace stepcast {
namespace {

TEST(LiveVerdict, ABusyMachineIsNotMeasurableEvenWithAnAssessment) {
  const Scenario scenario;
  LiveRun run{
      .scenario = scenario, .job = {}, .outcome = {}, .memory = {}, .no_verdict = "no steps"};
  const auto text = [&] { return to_text(live_verdict_document(run, Detail::kVerbose)); };
  LiveComparison& comparison = run.comparison.emplace();
  comparison.not_measurable = "the cores were busy";
  EXPECT_TRUE(text().starts_with("No verdict: no steps.")) << text();
  comparison.worth_another_try = true;
  run.assessments.emplace_back();
  EXPECT_TRUE(text().starts_with("Not measurable: the cores were busy.")) << text();
}

}  // namespace
}  // namespace stepcast
