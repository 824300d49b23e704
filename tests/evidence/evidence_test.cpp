#include "sim/evidence/evidence.h"

#include <gtest/gtest.h>

#include <algorithm>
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

TEST(Observations, SurviveJsonAndTheTable) {
  const std::string table = observation_table(shipped_runs());
  const std::vector<Observation> runs = parse_observations(to_json(read_observation_table(table)));
  EXPECT_EQ(observation_table(runs), table);
}

}  // namespace
}  // namespace stepcast
