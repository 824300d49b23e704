// A prediction reuses the channels of earlier ones on its cluster, which must change no result.
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

Scenario two_stages_with(const std::vector<std::string>& changes) {
  const Library library{STEPCAST_SOURCE_DIR};
  const std::string text =
      R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": "megatron-core",
      "plan": {"tp": 2, "pp": 2, "dp": 8, "zero_stage": 1},
      "training": {"global_batch_size": 32, "seq_len": 1024}})";
  return parse_scenario(changed_scenario_text(text, library, changes), library);
}

/// Simulates on a new fabric, without any cache.
Seconds uncached_step_time(const Scenario& scenario, const SimulateOptions& options = {}) {
  return simulate(build_timed_programs(scenario), build_fabric(scenario),
                  cost_models(scenario).front(), options)
      .step_time;
}

TEST(LatestCluster, ServesOnlyPredictionsWithItsTopologyGridAndAlgorithms) {
  const std::vector<std::vector<std::string>> variants = {
      {"training.seq_len=2048"},
      {"plan.tp=4", "plan.dp=4"},
      {"plan.dp=4"},
      {"topology.node.nic_bandwidth=100 Gb/s"},
      {"topology.fabric.nodes_per_leaf=1", "topology.fabric.oversubscription=8"},
      {R"(collectives={"algorithm": {"all_gather": "halving_doubling"}})"}};
  const Scenario usual = two_stages_with({});
  std::set<Seconds> times = {uncached_step_time(usual)};
  for (const std::vector<std::string>& changes : variants) {
    const Scenario variant = two_stages_with(changes);
    for (const Scenario* scenario : {&usual, &variant})
      EXPECT_EQ(predict(*scenario).simulation.step_time, uncached_step_time(*scenario))
          << changes.front();
    times.insert(uncached_step_time(variant));
  }
  EXPECT_EQ(times.size(), variants.size() + 1) << "every variant must change the step";
}

TEST(LatestCluster, DoesNotFoldASlowRankWithTheOthers) {
  const Scenario scenario = two_stages_with({});
  const Seconds even = predict(scenario).simulation.step_time;
  SimulateOptions options;
  options.slowdown.assign(32, 1);
  options.slowdown[5] = 2;
  const Seconds slowed = predict(scenario, options).simulation.step_time;
  EXPECT_GT(slowed, even);
  EXPECT_EQ(slowed, uncached_step_time(scenario, options));
  EXPECT_EQ(predict(scenario).simulation.step_time, even);
}

}  // namespace
}  // namespace stepcast
