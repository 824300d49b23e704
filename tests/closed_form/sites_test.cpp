// Tests the cost of training across sites, and how the delay of one site spreads to the others.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/program/place_together.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

const Library kLibrary = find_library();

// The model has 1,100,048,384 parameters of 2 bytes. In a ring of k = 4, a site sends 2 (k - 1) / k
// times that: 3.300 GB, which take 207.9 s on the slowest link. Jaghouar et al. 2024 measured 300
// s, so the link reached 69 % of its bandwidth. The prediction does not model that loss.
TEST(SitesOfARun, SendAndWaitAsOpenDiLoCo) {
  const Report report = predict(load_scenario("opendiloco-1.1b-32xh100", kLibrary)).report;
  EXPECT_EQ(report.sites->period, 500);
  EXPECT_NEAR(static_cast<double>(report.sites->sent.value()), 3.300e9, 0.001e9);
  const Seconds exchange = report.sites->slowest_step - report.sites->usual_step;
  EXPECT_GT(exchange, Seconds(207.9));
  EXPECT_LT(exchange, Seconds(300));
  EXPECT_NEAR((report.step_time - report.sites->usual_step) / (exchange / 500), 1, 0.01);
}

// The transfer of a model fragment is hidden once the steps that overlap it last as long as it
// does.
TEST(SitesOfARun, HideFragmentsBehindEnoughSteps) {
  Scenario scenario = load_scenario("opendiloco-1.1b-32xh100", kLibrary);
  scenario.plan.between_sites.fragments = 2;
  const auto with_delay = [&](std::int64_t steps) {
    scenario.plan.between_sites.delay = steps;
    return predict(scenario).report;
  };
  const Report waiting = with_delay(0), partly = with_delay(2);
  const Seconds step = waiting.sites->usual_step;
  EXPECT_EQ(partly.sites->sent, waiting.sites->sent);
  // In each period of 500 steps, the transfer of each of two fragments overlaps two steps.
  EXPECT_NEAR((waiting.step_time - partly.step_time) * 500.0 / step, 4, 0.3);
  const auto enough = static_cast<std::int64_t>(1.2 * (waiting.sites->slowest_step / step));
  EXPECT_NEAR(with_delay(enough).step_time / step, 1, 0.001);
}

/// Returns how many of 8 ranks finish `steps` steps later if rank 3 starts late.
std::ptrdiff_t late_after(std::uint32_t steps, const std::string& between_sites) {
  const Scenario scenario =
      parse_scenario(R"({"model": "tiny-gpt", "stack": "pytorch", "topology": "v100-16g-1x100",
                         "training": {"global_batch_size": 8, "seq_len": 64, "precision": "fp32",
                                      "optimizer": "sgd"},
                         "plan": {"dp": 8)" +
                         between_sites + "}}",
                     kLibrary);
  const Job job = build_programs(scenario);
  const std::vector<PlacedJob> placed = {
      {.name = "sites", .job = &job, .gpus = {0, 1, 2, 3, 4, 5, 6, 7}, .steps = steps}};
  const JointJob joint = place_together(placed, 8);
  const std::vector<CostModel> costs = cost_models(scenario);
  const Fabric fabric = build_fabric(scenario);
  const auto ends = [&](Seconds late) {
    SimulateOptions options;
    options.start.assign(8, Seconds(0));
    options.start[3] = late;
    const Simulation simulation = simulate(joint.job, fabric, costs.front(), options);
    std::vector<Seconds> result;
    for (const std::uint32_t rank_class : simulation.class_of_rank)
      result.push_back(simulation.ranks[rank_class].end);
    return result;
  };
  const std::vector<Seconds> usual = ends(Seconds(0)), late = ends(Seconds(1));
  std::ptrdiff_t count = 0;
  for (std::size_t rank = 0; rank < usual.size(); ++rank)
    count += late[rank] - usual[rank] > Seconds(0.5) ? 1 : 0;
  return count;
}

// A site waits only for the peer that sends to it, so a delay reaches 2^t sites after t steps.
TEST(SitesOfARun, PassADelayOnToOnePeerAStep) {
  const std::string gossip = R"(, "sites": 8, "between_sites": {"pattern": "gossip"})";
  EXPECT_EQ(late_after(1, gossip), 2);
  EXPECT_EQ(late_after(2, gossip), 4);
  EXPECT_EQ(late_after(3, gossip), 8);
  EXPECT_EQ(late_after(1, ""), 8);
}

// After the warm-up, sites wait for each other only in the last step of a period.
TEST(SitesOfARun, ShareAClusterAfterTheirWarmUp) {
  const std::string post_local =
      R"(, "sites": 8, "between_sites": {"pattern": "all_reduce", "period": 4, "from_step": 99})";
  EXPECT_EQ(late_after(3, post_local), 1);
  EXPECT_EQ(late_after(4, post_local), 8);
}

}  // namespace
}  // namespace stepcast
