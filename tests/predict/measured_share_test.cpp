// The user's kernel and collective times narrow the interval as far as they cover the step.
#include <gtest/gtest.h>

#include <cmath>

#include "sim/report/evidence_report.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

Scenario job_on_two_nodes(const std::string& seq_len, const std::string& more = "") {
  return parse_scenario(R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": "torchtitan",
      "plan": {"dp": 16, "zero_stage": 3}, "training": {"global_batch_size": 16, "seq_len": )" +
                            seq_len + more + "}}",
                        Library{STEPCAST_SOURCE_DIR});
}

double high_over_low(const Report& report) { return report.step_time_high / report.step_time_low; }

Report report_with_timed_gemm(std::int64_t size, Dtype dtype,
                              Scenario scenario = job_on_two_nodes("8192")) {
  const Kernel gemm{.kind = KernelKind::kGemmForward, .dtype = dtype, .dims = {size, size, size}};
  scenario.device_profile.points.set(
      {.kernel = gemm, .time = flops_of(gemm) / FlopsPerSec(650e12)});
  return predict(scenario).report;
}

TEST(MeasuredShare, AGemmCoversSimilarSizesOfItsDtype) {
  const Report before = predict(job_on_two_nodes("8192")).report;
  EXPECT_EQ(before.regime.timed_kernels() + before.regime.timed_waits(), 0);
  const Report after = report_with_timed_gemm(8192, Dtype::kBf16);
  EXPECT_GT(after.regime.timed.gemm, 0.9);
  EXPECT_EQ(after.regime.timed.attention, 0);
  EXPECT_LT(high_over_low(after), 0.9 * high_over_low(before));
  EXPECT_EQ(decisive_evidence_lines(after).at(0).first, "your profiles");
  EXPECT_EQ(report_with_timed_gemm(256, Dtype::kBf16).regime.timed.gemm, 0);
  EXPECT_EQ(report_with_timed_gemm(8192, Dtype::kFp8).regime.timed.gemm, 0);
}

TEST(MeasuredShare, AnFp8GemmCoversOnlyItsScaling) {
  Scenario scenario = job_on_two_nodes("8192", R"(, "precision": "fp8", "fp8_recipe": "current")");
  scenario.device_profile.provenance = {{kFp8ScalingKey, "per tensor"}};
  EXPECT_GT(report_with_timed_gemm(8192, Dtype::kFp8, scenario).regime.timed.gemm, 0.5);
  scenario.device_profile.provenance = {{kFp8ScalingKey, "blockwise"}};
  EXPECT_EQ(report_with_timed_gemm(8192, Dtype::kFp8, scenario).regime.timed.gemm, 0);
}

TEST(MeasuredShare, KernelTimesDoNotNarrowAnFp32Job) {
  const Scenario scenario = job_on_two_nodes("4096", R"(, "precision": "fp32")");
  Regime regime = report_with_timed_gemm(8192, Dtype::kFp32, scenario).regime;
  EXPECT_GT(regime.timed.gemm, 0.5);
  const Correction timed = weigh_evidence(regime, {}).time;
  regime.timed = {};
  EXPECT_EQ(timed.range, weigh_evidence(regime, {}).time.range);
}

TEST(MeasuredShare, ASweepCoversItsOperationRanksAndSizes) {
  const auto width_after = [](const char* op, std::int64_t ranks, std::int64_t largest) {
    Scenario scenario = job_on_two_nodes("1024");
    scenario.network_profile.corrections = {{op, ranks, ranks / 8, {1024, largest}, {1, 1}}};
    return high_over_low(predict(scenario).report);
  };
  const double before = high_over_low(predict(job_on_two_nodes("1024")).report);
  EXPECT_LT(width_after("reduce_scatter", 16, 8'000'000'000), 0.97 * before);
  EXPECT_EQ(width_after("broadcast", 16, 8'000'000'000), before);
  EXPECT_EQ(width_after("reduce_scatter", 32, 8'000'000'000), before);
  EXPECT_EQ(width_after("reduce_scatter", 16, 2048), before);
}

TEST(MeasuredShare, ASweepThatConfirmsTheSimulationKeepsTheExpectedTime) {
  Scenario scenario = job_on_two_nodes("1024");
  const Seconds before = predict(scenario).report.expected_step_time;
  for (const char* op : {"all_gather", "reduce_scatter"})
    scenario.network_profile.corrections.push_back({op, 16, 2, {1024, 8'000'000'000}, {1, 1}});
  EXPECT_NEAR(predict(scenario).report.expected_step_time / before, 1, 0.01);
}

TEST(MeasuredShare, ACpuIsUnknownUntilItIsProfiled) {
  Scenario scenario = load_scenario(STEPCAST_SOURCE_DIR "/scenarios/live-tiny-1.json",
                                    Library{STEPCAST_SOURCE_DIR});
  const Report unknown = predict(scenario).report;
  EXPECT_GT(unknown.step_time_high / unknown.expected_step_time, 2.2);
  scenario.device_profile.repeat_sigma = 0.1;
  const Report known = predict(scenario).report;
  EXPECT_NEAR(known.evidence.time.sigma, std::hypot(known.input_sigma, 0.1), 1e-9);
}

}  // namespace
}  // namespace stepcast
