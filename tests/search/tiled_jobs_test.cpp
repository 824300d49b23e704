// A search times two tiles of a large job, which must give the prediction of the whole job.
#include <gtest/gtest.h>

#include <cstdlib>
#include <ranges>

#include "sim/apps/choose/search/plan_timer.h"
#include "sim/engine/tiles.h"
#include "tests/support/random_layout.h"

namespace stepcast {
namespace {

void expect_same_figures(const Report& tiled, const Report& whole) {
  const auto expect_near = [&](Seconds a, Seconds b, std::string_view what) {
    EXPECT_NEAR(a.value(), b.value(), 1e-8 * whole.step_time.value()) << what;
  };
  expect_near(tiled.step_time, whole.step_time, "step");
  expect_near(tiled.expected_step_time, whole.expected_step_time, "expected");
  expect_near(tiled.step_time_high, whole.step_time_high, "high");
  expect_near(tiled.devices.front().compute, whole.devices.front().compute, "compute");
  EXPECT_NEAR(tiled.regime.network_load, whole.regime.network_load, 1e-8);
  for (const Share& idle : whole.idle) {
    const auto same = std::ranges::find(tiled.idle, idle.name, &Share::name);
    expect_near(same == tiled.idle.end() ? Seconds(0) : same->time, idle.time, idle.name);
  }
}

/// Changes the kind of fabric, the size of its leaves, the NICs and the algorithms.
void vary_network(std::uint32_t seed, Scenario& scenario) {
  std::mt19937 random(~seed);
  Topology& topology = scenario.topology;
  if (random() % 2 == 0) topology.fabric = {.kind = FabricKind::kFatTree};
  if (random() % 2 == 0) topology.fabric.nics_per_leaf = 8 << random() % 3;
  if (random() % 3 == 0 && topology.node.gpus == 8 && topology.node.intra != IntraNode::kPcie)
    topology.node.nics = 4 << random() % 4;
  CollectiveChoices& choices = scenario.network_profile.choices;
  if (random() % 3 == 0) choices.of(CollectiveKind::kAllReduce).algorithms = {Algorithm::kTree};
}

// STEPCAST_PLANS=1000 tries more jobs.
TEST(TiledJobs, HaveTheFiguresOfTheirPredictions) {
  const char* const asked = std::getenv("STEPCAST_PLANS");
  const std::size_t wanted = asked ? std::stoul(asked) : 60;
  std::size_t compared = 0;
  for (std::uint32_t seed = 0; compared < wanted; ++seed) {
    ASSERT_LT(seed, 20 * wanted) << "few jobs have tiles";
    const job_test::JobCase layout = job_test::random_layout(seed, {16, 20, 24, 40, 64, 144});
    auto lowered = job_test::lowered_if_valid(layout);
    if (!lowered) continue;
    auto& [scenario, job] = *lowered;
    vary_network(seed, scenario);
    if (!is_non_blocking(scenario.topology) ||
        !two_tiles_of(job, static_cast<std::size_t>(scenario.topology.node.gpus)))
      continue;
    const Topology& cluster = scenario.topology;
    SCOPED_TRACE(std::format("seed {}, {} NICs, {} in a leaf, fat tree: {}, {}", seed,
                             cluster.node.nics, cluster.fabric.nics_per_leaf,
                             cluster.fabric.kind == FabricKind::kFatTree, layout.text()));
    ++compared;
    expect_same_figures(
        PlanTimer(scenario).report_by_tiles(scenario, job, predict_memory(scenario, job)),
        predict(scenario, job, {}).report);
  }
}

// Two replicas of 4 GPUs fill a node, and each of the 2 stages keeps two such tiles.
TEST(TiledJobs, KeepTwoTilesHoweverManyReplicasThereAre) {
  for (const int dp : {8, 512}) {
    const Job job =
        job_test::JobCase{.plan = std::format(R"("tp": 4, "pp": 2, "dp": {})", dp), .batch = 512}
            .job();
    const std::optional<TiledJob> tiled = two_tiles_of(job, 8);
    ASSERT_TRUE(tiled.has_value());
    EXPECT_EQ(tiled->job.ranks.size(), 32U);
    EXPECT_EQ(tiled->scale.scaled(32), job.ranks.size());
  }
}

TEST(TiledJobs, NeedAFabricWhoseSwitchesLimitNothing) {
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
  EXPECT_FALSE(is_non_blocking(placed(rails, {5, 1, 3})));
  // A leaf for two GPUs with four NICs each would slow PAT.
  Topology small_leaves = rails;
  small_leaves.fabric = {.kind = FabricKind::kFatTree, .nics_per_leaf = 8};
  EXPECT_TRUE(is_non_blocking(small_leaves));
  small_leaves.node.nics = 32;
  EXPECT_FALSE(is_non_blocking(small_leaves));
}

// The unit flow decides a tree's share of a NIC on which it meets other transfers.
TEST(TiledJobs, ATreesUnitFlowDoesNotDependOnTheLeaves) {
  Topology leaves = job_test::JobCase{}.scenario().topology, one_switch = leaves;
  leaves.fabric.nics_per_leaf = 8;
  one_switch.fabric = {.kind = FabricKind::kSingleSwitch};
  std::vector<Rank> gpus{0};
  while (gpus.size() < 40) {
    gpus.push_back(gpus.back() + 8);
    EXPECT_EQ(GroupGeometry(Fabric(leaves, 320), gpus).halves_per_tree_unit(),
              GroupGeometry(Fabric(one_switch, 320), gpus).halves_per_tree_unit())
        << gpus.size() << " nodes";
  }
}

}  // namespace
}  // namespace stepcast
