#include "sim/evidence/evidence.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <stdexcept>

namespace stepcast {
namespace {

const Observation& shipped(std::string_view name) {
  const auto run = std::ranges::find(shipped_runs(), name, &Observation::name);
  if (run == shipped_runs().end()) throw std::out_of_range(std::string(name));
  return *run;
}

TEST(Evidence, EveryShippedRunHasASourceAndAMeasurement) {
  EXPECT_GT(shipped_runs().size(), 450U);
  for (const Observation& run : shipped_runs()) {
    EXPECT_NE(run.regime.source, "") << run.name;
    EXPECT_GT(run.time_ratio + run.memory_ratio, 0) << run.name;
    EXPECT_EQ(run.first_ratio > 0, !run.first_commit.empty()) << run.name;
  }
}

TEST(Evidence, APublishedRunDoesNotVouchForItself) {
  // The runs of this team are much slower than their simulations.
  const Observation& run = shipped("trl-long/4b-32gpus-32k-cp8");
  Regime unpublished = run.regime;
  unpublished.source.clear();
  EXPECT_LT(weigh_evidence(run.regime, {}).time.factor,
            weigh_evidence(unpublished, {}).time.factor);
}

TEST(Evidence, ACalibratedStackTakesNothingFromPublishedRuns) {
  Regime regime = shipped("torchtitan-issue-1789/mbs4").regime;
  regime.is_calibrated = true;
  const Evidence evidence = weigh_evidence(regime, {});
  EXPECT_EQ(evidence.time.factor, 1);
  EXPECT_NEAR(evidence.time.sigma, regime.input_sigma, 1e-12);
  EXPECT_FALSE(evidence.nearest);
}

TEST(Evidence, PlansOnOneClusterAreToldApartMoreSurelyThanVendors) {
  const Regime best = shipped("torchtitan-issue-1789/mbs4").regime;
  Regime other_plan = best, other_vendor = best;
  other_plan.tp *= 2;
  other_vendor.gpu = other_vendor.cluster = "another vendor's";
  EXPECT_LT(chance_of_better(best, other_plan, 1.1), chance_of_better(best, other_vendor, 1.1));
  EXPECT_NEAR(chance_of_better(best, other_plan, 1), 0.5, 1e-6);
}

TEST(Evidence, LittleOfARunsErrorCarriesOverToAnotherBottleneck) {
  Regime computing = shipped("olmo-core/7b-bf16").regime;
  computing.source.clear();
  // The same job spends nine tenths of its step waiting for links inside the node.
  Regime waiting = computing;
  for (const auto part : {&Regime::gemm, &Regime::attention, &Regime::memory_bound,
                          &Regime::network_wait, &Regime::network_load, &Regime::cpu_load})
    waiting.*part /= 10;
  waiting.node_wait = 0.9;
  const double before = weigh_evidence(computing, {}).time.factor;
  const auto carried_over = [&](const Regime& job) {
    const Observation own[] = {{.name = "mine", .regime = computing, .time_ratio = 1.2 * before}};
    return std::log(weigh_evidence(job, own).time.factor / weigh_evidence(job, {}).time.factor) /
           std::log(1.2);
  };
  EXPECT_GT(carried_over(computing), 0.9);
  // The jobs still share a tenth of their step, and the chance that whole steps are slow.
  EXPECT_LT(carried_over(waiting), 1.0 / 3);
}

TEST(Observations, SurviveJsonAndTheTable) {
  const std::string table = observation_table(shipped_runs());
  const std::vector<Observation> runs = parse_observations(to_json(read_observation_table(table)));
  EXPECT_EQ(observation_table(runs), table);
}

}  // namespace
}  // namespace stepcast
