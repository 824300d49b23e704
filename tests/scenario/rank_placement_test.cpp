#include "sim/scenario/rank_placement.h"

#include <gtest/gtest.h>

#include "sim/predict/described/input_warnings.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/shared_cluster.h"
#include "sim/topology/fabric.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

std::string scenario_text(const std::string& model, const std::string& topology,
                          const std::string& plan, const std::string& placement) {
  return R"({"model": ")" + model + R"(", "topology": ")" + topology +
         R"(", "stack": "megatron-core", "plan": {)" + plan + "}," +
         (placement.empty() ? "" : R"("placement": )" + placement + ",") +
         R"("training": {"global_batch_size": 9216, "seq_len": 2048}})";
}

Scenario moe_on_racks(const std::string& plan, const std::string& placement = "") {
  return parse_scenario(scenario_text("qwen3-30b-a3b", "gb200-nvl72", plan, placement), kShipped);
}

Scenario dense_on(const std::string& topology, const std::string& plan,
                  const std::string& placement = "") {
  return parse_scenario(scenario_text("gpt3-175b", topology, plan, placement), kShipped);
}

std::string error_of(const std::string& topology, const std::string& placement) {
  try {
    dense_on(topology, R"("tp": 4, "dp": 64)", placement);
  } catch (const Error& error) {
    return std::to_string(static_cast<int>(error.kind())) + " " + error.what();
  }
  return "";
}

TEST(RankPlacement, ExpertGroupsStayInsideARack) {
  const Scenario scenario = moe_on_racks(R"("dp": 256, "ep": 64, "dispatcher": "by_node")");
  EXPECT_EQ(scenario.topology.node.gpus, 64);
  EXPECT_EQ(scenario.topology.node.nics, 64);
  EXPECT_EQ(scenario.plan.experts.node_gpus, 64);
  EXPECT_EQ(idle_gpus(scenario), 4 * 8);
  EXPECT_TRUE(crossing_groups(scenario).empty());
  EXPECT_NE(placement_text(scenario).find("64 of the 72 GPUs"), std::string::npos);
}

// 576 GPUs are eight whole racks, or nine with 64 GPUs each.
TEST(RankPlacement, DependsOnThePlan) {
  EXPECT_EQ(moe_on_racks(R"("dp": 576, "ep": 8)").topology.node.gpus, 72);
  EXPECT_EQ(moe_on_racks(R"("dp": 576, "ep": 32)").topology.node.gpus, 64);
  EXPECT_EQ(moe_on_racks(R"("dp": 1152, "ep": 128, "dispatcher": "by_node")").topology.node.gpus,
            64)
      << "a group that is larger than a rack has equally many ranks in each";
}

TEST(RankPlacement, CanBeRepeatedForAnotherPlan) {
  Scenario scenario = moe_on_racks(R"("dp": 576, "ep": 32)", R"({"scattered": 3})");
  EXPECT_EQ(scenario.topology.place_of_node.size(), 9U);
  scenario.plan.experts.ranks = 8;
  place_ranks(scenario);
  const Scenario fresh = moe_on_racks(R"("dp": 576, "ep": 8)", R"({"scattered": 3})");
  EXPECT_EQ(scenario.topology.place_of_node, fresh.topology.place_of_node);
  EXPECT_EQ(scenario.topology.node.nics, 72);
  EXPECT_EQ(idle_gpus(scenario), 0);
}

TEST(RankPlacement, NodesOfEightAreFilledUnlessAGroupWouldStraddle) {
  EXPECT_EQ(idle_gpus(dense_on("dgx-h100", R"("tp": 4, "dp": 3)")), 0);
  EXPECT_EQ(idle_gpus(dense_on("dgx-h100", R"("tp": 6, "dp": 4)")), 4 * 2);
  EXPECT_EQ(idle_gpus(dense_on("gb200-nvl72", R"("tp": 4, "dp": 16)")), 0) << "one rack holds it";
}

// Two listed racks hold 144 GPUs only if they are filled.
TEST(RankPlacement, FillsNodesAndWarnsWhereTooFewAreAllowed) {
  const Scenario scenario = dense_on("gb200-nvl72", R"("tp": 16, "dp": 9)", R"({"nodes": [0, 1]})");
  EXPECT_EQ(idle_gpus(scenario), 0);
  ASSERT_EQ(input_warnings(scenario).size(), 1U);
  EXPECT_NE(input_warnings(scenario)[0].text().find("1 of 9 tensor-parallel groups"),
            std::string::npos);
}

// Racks begin at ranks 72, 144 and 216, which are inside the last three groups of 64.
TEST(RankPlacement, TheFieldOverridesTheDefault) {
  const Scenario scenario = moe_on_racks(R"("dp": 256, "ep": 64)", R"({"gpus_per_node": 72})");
  const std::vector<CrossingGroups> found = crossing_groups(scenario);
  ASSERT_EQ(found.size(), 1U);
  EXPECT_EQ(found[0].field, "ep");
  EXPECT_EQ(found[0].crossing, 3);
  EXPECT_EQ(found[0].first_rank, 64);
  EXPECT_TRUE(found[0].fits_a_node);
}

TEST(RankPlacement, FindsTensorGroupsInAnyRankOrder) {
  const Scenario scenario =
      dense_on("dgx-h100", R"("tp": 2, "dp": 8, "rank_order": "dp-tp-cp-pp")");
  ASSERT_EQ(crossing_groups(scenario).size(), 1U);
  EXPECT_EQ(crossing_groups(scenario)[0].crossing, 8);
}

TEST(RankPlacement, RejectsWhatTheClusterCannotGive) {
  EXPECT_TRUE(error_of("dgx-h100", R"({"gpus_per_node": 9})").starts_with("3 "));
  EXPECT_NE(error_of("gb200-nvl72", R"({"gpus_per_node": 1})").find("but the job needs 256"),
            std::string::npos);
  EXPECT_NE(error_of("gb200-nvl72", R"({"gpus_per_node": 32, "nodes": [0, 1, 2, 3]})")
                .find("has nodes with 128 GPUs"),
            std::string::npos);
  EXPECT_TRUE(error_of("dgx1-v100-32g", R"({"gpus_per_node": 4})").starts_with("6 "));
}

// Two GPUs share each of four NICs. The uplinks of a fat tree are built for all NICs.
TEST(RankPlacement, IdleGpusLeaveTheSwitchesAsTheyAre) {
  Topology topology = load_topology("a100-80g-4x200", kShipped);
  topology.fabric = {.kind = FabricKind::kFatTree, .nodes_per_leaf = 1};
  const BytesPerSec uplink = Fabric(topology, 16).links().back().capacity;
  topology.node = with_gpus_in_use(topology.node, 5);
  EXPECT_EQ(topology.node.nics, 3);
  EXPECT_EQ(nic_of(topology.node, 3), 1);
  EXPECT_EQ(owner_of_nic(topology.node, 2), 4);
  EXPECT_EQ(Fabric(topology, 10).links().back().capacity, uplink);
}

TEST(RankPlacement, AJobOfASharedClusterIsPlacedAsAlone) {
  ScratchFolder folder;
  const std::string job =
      scenario_text("qwen3-30b-a3b", "gb200-nvl72", R"("dp": 128, "ep": 64)", R"("leaf_order")");
  const SharedCluster cluster = load_shared_cluster(
      folder.write(
          "jobs.json",
          R"({"topology": "gb200-nvl72", "jobs": [{"name": "a", "scenario": )" + job + "}]}"),
      kShipped);
  EXPECT_EQ(cluster.jobs[0].gpus[63], 63U);
  EXPECT_EQ(cluster.jobs[0].gpus[64], 72U);
}

}  // namespace
}  // namespace stepcast
