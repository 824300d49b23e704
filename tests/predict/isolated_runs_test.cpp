// Isolated runs are compared with a simulation in which every transfer is an event.
#include <gtest/gtest.h>

#include <cstdlib>
#include <ranges>

#include "sim/engine/job_run.h"
#include "sim/engine/meetings.h"
#include "sim/predict/hardware.h"
#include "tests/support/random_layout.h"

namespace stepcast {
namespace {

void expect_same_times(const Simulation& quick, const Simulation& plain) {
  const auto expect_near = [&](Seconds a, Seconds b, std::string_view what) {
    EXPECT_NEAR(a.value(), b.value(), 1e-8 * plain.step_time.value()) << what;
  };
  expect_near(quick.step_time, plain.step_time, "step");
  for (const auto& [own, other] : std::views::zip(quick.ranks, plain.ranks)) {
    expect_near(own.end, other.end, "end");
    expect_near(own.time.compute, other.time.compute, "compute");
    // After a host wait for a dispatch, rounding decides which of the two a launch is charged to.
    const auto host_or_experts = [](const TimeByCause& time) {
      return time.wait_host + time.wait("experts").time;
    };
    expect_near(host_or_experts(own.time), host_or_experts(other.time), "host and experts");
    for (const ChannelWait& wait : own.time.waits)
      if (wait.key != "experts") expect_near(wait.time, other.time.wait(wait.key).time, wait.key);
  }
}

// STEPCAST_PLANS=1000 tries more jobs.
TEST(IsolatedRuns, ChangeNoTimeAndOftenSaveMostFlows) {
  const char* const asked = std::getenv("STEPCAST_PLANS");
  const std::size_t wanted = asked ? std::stoul(asked) : 40;
  std::size_t jobs = 0, shortened = 0, repeated = 0;
  for (std::uint32_t seed = 0; jobs < wanted; ++seed) {
    ASSERT_LT(seed, 20 * wanted) << "few plans are valid";
    const job_test::JobCase layout = job_test::random_layout(seed, {2, 4, 8, 16});
    const auto lowered = job_test::lowered_if_valid(layout);
    if (!lowered) continue;
    SCOPED_TRACE(layout.text());
    ++jobs;
    const auto& [scenario, job] = *lowered;
    const Fabric fabric(scenario.topology, scenario.num_gpus);
    const PreparedJob prepared(job, fabric, {});
    const CostModel costs = cost_models(scenario).front();
    const Simulation plain = run_job(prepared, costs, {.compile = {.lanes = Lanes::kSeparate}});
    try {
      const Simulation quick = run_job(prepared, costs, {});
      expect_same_times(quick, plain);
      // Joined lanes alone would save no flow.
      shortened += 2 * quick.flows < plain.flows ? 1 : 0;
    } catch (const PostedTooLate&) {
      ++repeated;
    }
  }
  EXPECT_GE(shortened, wanted / 10);
  EXPECT_LE(repeated, wanted / 20);
}

}  // namespace
}  // namespace stepcast
