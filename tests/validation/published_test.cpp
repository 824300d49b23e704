// Predictions against published measurements (published.csv, README.md). The bars are what each
// group of rows allows: stacks differ in how much of their configuration is published.
#include <gtest/gtest.h>

#include <cmath>
#include <cstdlib>
#include <iostream>

#include "sim/ledger/validate.h"
#include "sim/ledger/validation_text.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};
const std::string kLedger = STEPCAST_SOURCE_DIR "/tests/validation/published.csv";

GroupSummary framework(const Validation& validation, const std::string& name) {
  for (const GroupSummary& group : validation.groups)
    if (group.by == "framework" && group.name == name) return group;
  ADD_FAILURE() << "no rows of " << name;
  return {};
}

/// Returns the mean absolute error of the rows whose ids begin so.
double mean_error(const Validation& validation, std::string_view begin) {
  double sum = 0, rows = 0;
  for (const RowAnswer& row : validation.answers) {
    if (!row.id.starts_with(begin)) continue;
    sum += std::abs(row.predicted_s.value() / row.measured_s.value() - 1);
    ++rows;
  }
  return sum / rows;
}

TEST(Published, ThroughputsWithinFifteenPercentAndTheirGrowthWithinFive) {
  const Validation replicas =
      validate(STEPCAST_SOURCE_DIR "/tests/validation/published_throughputs.csv", kShipped);
  std::cout << to_table(replicas, true);
  EXPECT_EQ(replicas.coverage, 1);
  EXPECT_LT(replicas.error.median_abs, 0.15);
  EXPECT_LT(replicas.scaling.median_abs, 0.05);
}

// One test, since predicting all rows takes seconds.
TEST(Published, EveryRowIsPredictedAndEveryGroupWithinItsBar) {
  const Validation steps = validate(kLedger, kShipped);
  std::cout << to_table(steps, true);
  EXPECT_EQ(steps.coverage, 1);
  for (const RowAnswer& row : steps.answers) EXPECT_EQ(row.skipped, "") << row.id;
  // Megatron-LM on A100.
  EXPECT_LT(framework(steps, "megatron-lm-2022").error.mean_abs, 0.06);
  EXPECT_LT(framework(steps, "megatron-deepspeed").error.mean_abs, 0.06);
  // Something was assumed of these.
  EXPECT_LT(framework(steps, "megatron-lm-2021").error.mean_abs, 0.12);
  EXPECT_LT(framework(steps, "megatron-lm-2023").error.mean_abs, 0.12);
  EXPECT_LT(framework(steps, "nanotron").error.median_abs, 0.15);
  // Dense models with scaled products, and mixtures of experts.
  EXPECT_LT(framework(steps, "nemo").error.mean_abs, 0.1);
  EXPECT_LT(mean_error(steps, "megatron-bridge-"), 0.1);
  EXPECT_LT(mean_error(steps, "experts-"), 0.22);
  // Of some runs nobody published what they ran again to fit.
  EXPECT_LT(steps.memory.median_abs, 0.05);
  EXPECT_GE(steps.oom.accuracy(), 0.95);
  EXPECT_LT(framework(steps, "megatron-lm-2026").memory.median_abs, 0.01);
}

/// published_software.csv: a run of each framework that has a stack by what its kernels move, not
/// by a fit to runs of its own.
TEST(PublishedSoftware, FrameworksThatNobodyFittedAreWithinTheirIntervals) {
  const Validation steps =
      validate(STEPCAST_SOURCE_DIR "/tests/validation/published_software.csv", kShipped);
  std::cout << to_table(steps, true);
  EXPECT_EQ(steps.coverage, 1);
  EXPECT_LT(steps.error.median_abs, 0.08);
  EXPECT_GE(steps.interval_coverage, 0.85);
}

/// published_gemm.csv: products that the shipped profiles were not fitted to, eight of each GPU.
TEST(PublishedProducts, ShippedProfilesAreWithinTheirBars) {
  const Validation products =
      validate(STEPCAST_SOURCE_DIR "/tests/validation/published_gemm.csv", kShipped);
  std::cout << to_table(products, true);
  EXPECT_EQ(products.coverage, 1);
  EXPECT_LT(products.error.median_abs, 0.05);
  EXPECT_LT(products.error.mean_abs, 0.08);
  for (const GroupSummary& group : products.groups) {
    if (group.by != "gpu") continue;
    EXPECT_LT(group.error.median_abs, 0.1) << group.name;  // of eight rows
  }
}

/// A larger ledger of the same columns, when STEPCAST_LEDGER names one: printed, held to nothing
/// but an answer for each row.
TEST(Published, ALargerLedgerIsAnsweredRowByRow) {
  const char* path = std::getenv("STEPCAST_LEDGER");
  if (path == nullptr) GTEST_SKIP() << "STEPCAST_LEDGER names no ledger";
  const Validation validation = validate(path, kShipped);
  std::cout << to_table(validation);
  for (const RowAnswer& row : validation.answers)
    EXPECT_TRUE(!row.skipped.empty() || !row.fit.empty() || row.predicted_s) << row.id;
}

}  // namespace
}  // namespace stepcast
