// A search times a slice of a large job, which must give the prediction of the whole job.
#include <gtest/gtest.h>

#include <cstdlib>
#include <ranges>

#include "sim/apps/choose/search/plan_timer.h"
#include "sim/engine/slice.h"
#include "tests/support/random_layout.h"

namespace stepcast {
namespace {

void expect_same_figures(const Report& sliced, const Report& whole) {
  const auto expect_near = [&](Seconds a, Seconds b) {
    EXPECT_NEAR(a.value(), b.value(), 1e-8 * whole.step_time.value());
  };
  expect_near(sliced.step_time, whole.step_time);
  expect_near(sliced.expected_step_time, whole.expected_step_time);
  expect_near(sliced.step_time_high, whole.step_time_high);
  expect_near(sliced.devices.front().compute, whole.devices.front().compute);
  for (const Share& idle : whole.idle) {
    const auto same = std::ranges::find(sliced.idle, idle.name, &Share::name);
    expect_near(same == sliced.idle.end() ? Seconds(0) : same->time, idle.time);
  }
}

// STEPCAST_PLANS=1000 tries more jobs.
TEST(SlicedJobs, HaveTheFiguresOfTheirPredictions) {
  const char* const asked = std::getenv("STEPCAST_PLANS");
  const std::size_t wanted = asked ? std::stoul(asked) : 25;
  std::size_t sliced = 0;
  for (std::uint32_t seed = 0; sliced < wanted; ++seed) {
    ASSERT_LT(seed, 20 * wanted) << "few jobs have a slice";
    const job_test::JobCase layout = job_test::random_layout(seed, {16, 20, 24, 40, 64, 144});
    auto lowered = job_test::lowered_if_valid(layout);
    if (!lowered) continue;
    auto& [scenario, job] = *lowered;
    if (!is_non_blocking(scenario.topology) ||
        !slice_of(job, static_cast<std::size_t>(scenario.topology.node.gpus)))
      continue;
    SCOPED_TRACE(layout.text());
    ++sliced;
    expect_same_figures(
        PlanTimer(scenario).report_by_slice(scenario, job, predict_memory(scenario, job)),
        predict(scenario, job, {}).report);
  }
}

// Two replicas of 4 GPUs fill a node, and each of the 2 stages keeps two such periods.
TEST(SlicedJobs, KeepTwoPeriodsHoweverManyReplicasThereAre) {
  for (const int dp : {8, 512}) {
    const Job job =
        job_test::JobCase{.plan = std::format(R"("tp": 4, "pp": 2, "dp": {})", dp), .batch = 512}
            .job();
    const std::optional<JobSlice> slice = slice_of(job, 8);
    ASSERT_TRUE(slice.has_value());
    EXPECT_EQ(slice->job.ranks.size(), 32U);
    EXPECT_EQ(slice->scale.whole(32), job.ranks.size());
  }
}

TEST(SlicedJobs, NeedAFabricWhoseSwitchesLimitNothing) {
  const Topology rails = job_test::JobCase{}.scenario().topology;
  const auto is_non_blocking_after = [&](auto change) {
    Topology topology = rails;
    change(topology.fabric);
    return is_non_blocking(topology);
  };
  EXPECT_TRUE(is_non_blocking(rails));
  EXPECT_FALSE(is_non_blocking_after([](FabricSpec& fabric) { fabric.oversubscription = 2; }));
  EXPECT_FALSE(is_non_blocking_after([](FabricSpec& fabric) { fabric.hashed = true; }));
  EXPECT_FALSE(is_non_blocking_after([](FabricSpec& fabric) { fabric.faults.emplace_back(); }));
  EXPECT_FALSE(
      is_non_blocking_after([](FabricSpec& fabric) { fabric.kind = FabricKind::kRailOnly; }));
}

}  // namespace
}  // namespace stepcast
