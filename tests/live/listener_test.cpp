// An audio classifier trains under every plan as on one rank.
#include <gtest/gtest.h>

#include "kernels/launch/cpu_launchers.h"
#include "kernels/runtime/live/cpu_device.h"
#include "kernels/runtime/live/image_source.h"
#include "kernels/runtime/live/live_run.h"
#include "sim/lowering/lower.h"
#include "sim/model/composition.h"
#include "sim/program/verify.h"

namespace stepcast {
namespace {

std::vector<double> listen_under(const Model& model, Plan plan) {
  plan.micro_batch_size = 4;
  Traits traits{.flash_attention = true};
  traits.stage_balance = StageBalance::kBalanced;
  const Job job = lower(model, plan,
                        {.global_batch_size = 16, .seq_len = 1, .precision = Dtype::kFp32}, traits);
  EXPECT_TRUE(verify(job).empty());
  const CpuPlatform cores(cpu_launchers());
  const StripesTask spectra(32, 16, 10, 7);
  const LiveOutcome outcome = run_live(job, {.platform = &cores, .batches = &spectra, .steps = 30});
  EXPECT_EQ(outcome.failure, "");
  return outcome.losses(job);
}

TEST(Listener, TrainsUnderEveryPlanAsOnOneRank) {
  Problems problems;
  const JsonDocument file =
      read_json_file(std::string(STEPCAST_SOURCE_DIR) + "/models/tiny-listener.json");
  const Model model = read_model(file.root(), problems);
  problems.raise_if_any();
  const std::vector<double> one = listen_under(model, {});
  ASSERT_EQ(one.size(), 30u);
  EXPECT_LT(one.back(), one.front());
  // Groups of recomputed layers end at the modules around the encoder, which are not recomputed.
  const auto in_groups_of = [](std::int64_t layers) {
    Plan plan{.recompute = Recompute::kUniform};
    plan.recompute_detail.layers = layers;
    return plan;
  };
  for (const Plan& plan : {Plan{.dp = 2}, Plan{.dp = 2, .zero_stage = 3}, Plan{.pp = 2},
                           Plan{.recompute = Recompute::kFull}, in_groups_of(2), in_groups_of(3)}) {
    const std::vector<double> other = listen_under(model, plan);
    ASSERT_EQ(other.size(), one.size());
    for (std::size_t step = 0; step < 6; ++step)
      EXPECT_NEAR(other[step], one[step], 1e-4 * one.front()) << "step " << step;
  }
}

}  // namespace
}  // namespace stepcast
