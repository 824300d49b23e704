// Long predictions report how far they are, and a step that got shorter is called shorter.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/apps/choose/stragglers/report.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

TEST(JitterProgress, EveryDrawIsReportedInOrder) {
  const Scenario scenario = load_scenario("gpt-22b-8xa100-full", kShipped);
  std::vector<int> draws;
  jittered_steps(scenario, write_programs(scenario), {.kernels = 0.01, .draws = 3},
                 [&](int draw, double /*share*/) {
                   if (draws.empty() || draws.back() != draw) draws.push_back(draw);
                 });
  EXPECT_EQ(draws, (std::vector{0, 1, 2}));
}

TEST(SimulationProgress, RisesThroughAllEcmpSamples) {
  Scenario scenario = parse_scenario(R"({
      "model": "gpt2-small", "stack": "megatron-core", "plan": {"dp": 32},
      "training": {"global_batch_size": 32, "seq_len": 64},
      "topology": {"name": "ecmp", "device": "H100-SXM-80GB", "num_nodes": 4,
        "node": {"gpus": 8, "intra": "nvswitch", "intra_bandwidth": "450 GB/s", "nics": 8,
                 "nic_bandwidth": "400 Gb/s", "host_power": "2 kW"},
        "fabric": {"kind": "fat_tree", "nodes_per_leaf": 2, "oversubscription": 1,
                   "routing": "hashed", "uplinks": 16},
        "device_profile": "h100", "network_profile": "nccl-ib"}})",
                                     kShipped, "ecmp.json");
  scenario.topology.seeded_hashing = true;
  std::vector<double> shares;
  SimulateOptions options;
  options.progress = [&](double share) { shares.push_back(share); };
  const Prediction prediction = predict(scenario, options);
  ASSERT_EQ(prediction.simulation.route_draws, 21);
  ASSERT_GE(shares.size(), 22u);  // The median sample is simulated twice.
  EXPECT_TRUE(std::ranges::is_sorted(shares));
  EXPECT_LE(shares.front(), 1.0 / 22);
  EXPECT_GE(shares.back(), 21.0 / 22);
  EXPECT_LE(shares.back(), 1);
  EXPECT_EQ(prediction.report.step_time, predict(scenario).report.step_time);
}

TEST(SlowPartText, AShorterStepIsCalledShorterAndExplained) {
  const auto text = [](double with) {
    return uneven_steps_lines({.slow = {read_slow_part("gpu 0 = 1.2")}, .jitter = {}},
                              {.expected_without = Seconds(2),
                               .expected_with = Seconds(with),
                               .drawn = {},
                               .expected_drawn = {}})
        .front()
        .second;
  };
  EXPECT_NE(text(1.5).find("the step is 25 % shorter than"), std::string::npos) << text(1.5);
  EXPECT_NE(text(1.5).find("shared links"), std::string::npos);
  EXPECT_NE(text(2.5).find("the step is 25 % longer than"), std::string::npos) << text(2.5);
  EXPECT_EQ(text(2.5).find("shared links"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
