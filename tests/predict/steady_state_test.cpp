// The extrapolated steady state is compared with the simulation of every microbatch.
#include "sim/engine/steady_state.h"

#include <gtest/gtest.h>

#include <array>
#include <format>
#include <random>
#include <ranges>

#include "sim/engine/job_run.h"
#include "sim/predict/hardware.h"
#include "tests/support/job_case.h"

namespace stepcast {
namespace {

job_test::JobCase long_step(std::uint32_t seed) {
  std::mt19937 random(seed);
  const auto one_of = [&](std::initializer_list<int> values) {
    return values.begin()[random() % values.size()];
  };
  const int pp = one_of({1, 2, 4}), tp = one_of({1, 2}), chunks = pp > 1 ? one_of({1, 2}) : 1;
  const bool has_experts = one_of({0, 0, 1}) == 1, overlaps = one_of({0, 1}) == 1;
  job_test::JobCase job{.model = has_experts ? "qwen3-30b-a3b" : "llama3-8b", .layers = 32};
  job.plan = std::format(R"("tp": {}, "pp": {}, "dp": 8, "virtual_stages": {}, "zero_stage": {}, )"
                         R"("sequence_parallel": {}, "overlap_grad_reduce": {})",
                         tp, pp, chunks, overlaps ? 1 : one_of({1, 2}), tp > 1, overlaps);
  if (has_experts) job.plan += R"(, "ep": 8)";
  if (chunks > 1) job.plan += R"(, "schedule": "interleaved")";
  job.batch = 8 * one_of({96, 128, 200});
  job.seq_len = one_of({256, 1024, 4096});  // The shortest waits for the CPU.
  return job;
}

Simulation simulate_step(const Scenario& scenario, bool extrapolates,
                         SimulateOptions options = {}) {
  const Job job = build_timed_programs(scenario);
  const Fabric fabric(scenario.topology, scenario.num_gpus);
  return run_job_in_lanes(PreparedJob(job, fabric, std::move(options)),
                          cost_models(scenario).front(),
                          {.compile = {}, .extrapolates = extrapolates});
}

TEST(SteadyState, EveryTimeIsWithinTheBoundOfTheWholeStep) {
  constexpr std::uint32_t kCases = 30;
  std::uint32_t shortened = 0;
  for (std::uint32_t seed = 0; seed < kCases; ++seed) {
    SCOPED_TRACE(long_step(seed).text());
    const Scenario scenario = long_step(seed).scenario();
    const Simulation whole = simulate_step(scenario, false), steady = simulate_step(scenario, true);
    shortened += 2 * steady.events < whole.events ? 1 : 0;
    const auto expect_near = [&](Seconds a, Seconds b) {
      EXPECT_NEAR(a.value(), b.value(), kMaxExtrapolationError * whole.step_time.value());
    };
    expect_near(steady.step_time, whole.step_time);
    for (const auto& [own, other] : std::views::zip(steady.ranks, whole.ranks)) {
      expect_near(own.end, other.end);
      expect_near(own.work, other.work);
      expect_near(own.cpu_work, other.cpu_work);
      expect_near(own.time.compute, other.time.compute);
      expect_near(own.time.wait_host, other.time.wait_host);
      Seconds sum = own.time.compute + own.time.wait_host + own.time.tail;
      for (const ChannelWait& wait : own.time.waits) {
        expect_near(wait.time, other.time.wait(wait.key).time);
        sum += wait.time;
      }
      EXPECT_NEAR(sum / steady.step_time, 1, 1e-9);
    }
  }
  EXPECT_GE(shortened, kCases / 2);
}

TEST(SteadyState, ATraceHasEveryMicrobatchAndChangesNoFigure) {
  const Scenario scenario =
      job_test::JobCase{.layers = 32, .plan = R"("pp": 2, "dp": 1)", .batch = 256, .seq_len = 4096}
          .scenario();
  SimulateOptions options;
  options.spans = true;
  const Simulation traced = simulate_step(scenario, true, options);
  const Simulation whole = simulate_step(scenario, false, options);
  EXPECT_LT(2 * traced.events, whole.events);
  EXPECT_EQ(traced.trace.spans.size(), whole.trace.spans.size());
  EXPECT_EQ(traced.step_time, simulate_step(scenario, true).step_time);
}

// 100 omitted rounds of 1 s and a shortened step of 5 s allow an error of 0.0021 s.
TEST(SteadyState, IsNotExtrapolatedIfItsRoundsDisagree) {
  const RoundTimes steady{.shortest = 1, .longest = 1, .last = 1, .cpu = 1};
  const auto with = [&](const RoundTimes& other) {
    return omitted_time(std::array{steady, other}, 100, 5);
  };
  EXPECT_EQ(with({.shortest = 0.99998, .longest = 1, .last = 1, .cpu = 1}), 100);
  EXPECT_FALSE(with({.shortest = 0.99997, .longest = 1, .last = 1, .cpu = 1}));
  // This CPU would gain a lead of 1 s, which could hide its launches at the end of the step.
  EXPECT_TRUE(
      with({.shortest = 1, .longest = 1, .last = 1, .cpu = 0.99, .exposed_launches = 0.002}));
  EXPECT_FALSE(
      with({.shortest = 1, .longest = 1, .last = 1, .cpu = 0.99, .exposed_launches = 0.003}));
}

}  // namespace
}  // namespace stepcast
