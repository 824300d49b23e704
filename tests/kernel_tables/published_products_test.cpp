// The profiler's fit of products on other people's timings, beside the shipped profiles. Those were
// fitted to the same campaigns too, and saw three in five of all these
// rows; the fit here sees none of the rows that judge it.
//
//   STEPCAST_KERNEL_TABLES=FOLDER build/tests/check_kernel_tables
#include <gtest/gtest.h>

#include <iostream>
#include <map>

#include "sim/apps/fit/calibration/kernels/gemm_fit.h"
#include "sim/apps/fit/calibration/kernels/kernel_fit.h"
#include "sim/stepcast.h"
#include "tests/kernel_tables/published_rows.h"
#include "tests/support/parameter_names.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};
constexpr std::int64_t kShortestSide = 64;  // below, rates are those of other kernels
constexpr std::int64_t kJudgedFrom = 512;   // m, n and k, as tools/manual/refitting.md judges them

// The median errors of the shipped models on the shapes that their fit held out. Both fits hold out
// two shapes in five, but not the same ones.
const std::map<std::string, double> kShippedError = {{"v100", 0.042}, {"a100-80g", 0.036},
                                                     {"h100", 0.038}, {"h200", 0.041},
                                                     {"b200", 0.054}, {"l40s", 0.054}};
/// That much the profiler's fit may be behind.
constexpr double kMargin = 0.01;

class PublishedProducts : public testing::TestWithParam<Campaign> {};

TEST_P(PublishedProducts, TheFitIsAsGoodAsTheShippedProfiles) {
  const CsvTable table = published_table("gemm.csv");
  const Campaign& campaign = GetParam();
  const DeviceProfile shipped = load_device_profile(campaign.profile, kShipped);
  const Device device = load_device(shipped.device, kShipped);
  std::vector<TimedKernel> seen, judged;
  for (const TimedKernel& one : rows_of(campaign, table, kShortestSide)) {
    if (!is_held_out(one.kernel))
      seen.push_back(one);
    else if (shortest_side(one.kernel) >= kJudgedFrom)
      judged.push_back(one);
  }
  ASSERT_GE(judged.size(), 10u) << "rows of " << campaign.gpu << " in gemm.csv";
  const auto error_of_form = [&](GemmForm form) {
    DeviceProfile fitted;
    fitted.device = device.name;
    fitted.gemm[static_cast<std::size_t>(campaign.dtype)] =
        fit_gemm_model(device, seen, campaign.dtype, form);
    return summarize(errors_of(device, fitted, judged));
  };
  const ErrorSummary waves = error_of_form(GemmForm::kWaves);
  const ErrorSummary beside = summarize(errors_of(device, shipped, judged));
  std::cout << "| " << campaign.profile << " | " << seen.size() << " | " << judged.size() << " | "
            << shown(waves) << " | " << shown(error_of_form(GemmForm::kSmooth)) << " | "
            << shown(beside) << " |\n";
  EXPECT_EQ(choose_gemm_form(device, seen, campaign.dtype), GemmForm::kWaves);
  EXPECT_LT(waves.median_abs, kShippedError.at(campaign.profile) + kMargin);
  EXPECT_LT(waves.median_abs, beside.median_abs + kMargin);
}

INSTANTIATE_TEST_SUITE_P(Gpus, PublishedProducts, testing::ValuesIn(published_campaigns()),
                         PrintedName());

}  // namespace
}  // namespace stepcast
