#include "sim/scenario/node_placement.h"

#include <gtest/gtest.h>

#include <set>

#include "tests/topology/clusters.h"

namespace stepcast {
namespace {

NodePlacement read(const std::string& text, const Topology& topology, std::int64_t gpus,
                   std::string* problem = nullptr) {
  const JsonDocument document = parse_json(text, "placement.json");
  Problems problems;
  NodePlacement placement = read_node_placement(document.root(), topology, gpus, problems);
  if (problem != nullptr && !problems.empty()) *problem = problems.all().front().message;
  return placement;
}

TEST(NodePlacement, ListsNodesInRankOrder) {
  const NodePlacement placement = read(R"({"nodes": [3, 0, 2]})", nvswitch_cluster(4), 16);
  EXPECT_EQ(placement.nodes, (std::vector<std::int64_t>{3, 0})) << "two of them are enough";
  EXPECT_EQ(gpus_on(placement.nodes, nvswitch_cluster(4), 10),
            (std::vector<std::uint32_t>{24, 25, 26, 27, 28, 29, 30, 31, 0, 1}));
}

TEST(NodePlacement, ScattersBySeedOverTheNodesAskedFor) {
  const Topology topology = nvswitch_cluster(100);
  const auto nodes = [&](const std::string& text) { return read(text, topology, 64).nodes; };
  const std::vector<std::int64_t> first = nodes(R"({"scattered": 1})");
  EXPECT_EQ(first, nodes(R"({"scattered": 1})"));
  EXPECT_NE(first, nodes(R"({"scattered": 2})"));
  EXPECT_EQ(std::set<std::int64_t>(first.begin(), first.end()).size(), 8u);
  for (const std::int64_t node : nodes(R"({"scattered": 1, "among": 8})")) EXPECT_LT(node, 8);
}

TEST(NodePlacement, RefusesWhatIsNotThere) {
  std::string problem;
  read(R"({"nodes": [0, 4]})", nvswitch_cluster(4), 16, &problem);
  EXPECT_NE(problem.find("must be a node, 0 to 3"), std::string::npos) << problem;
  read(R"({"nodes": [1, 1]})", nvswitch_cluster(4), 16, &problem);
  EXPECT_NE(problem.find("listed twice"), std::string::npos) << problem;
  read(R"({"nodes": [1]})", nvswitch_cluster(4), 16, &problem);
  EXPECT_NE(problem.find("give it more nodes"), std::string::npos) << problem;
  read(R"("anywhere")", nvswitch_cluster(4), 16, &problem);
  EXPECT_NE(problem.find("leaf_order"), std::string::npos) << problem;
}

TEST(Placed, NodesKeepTheirCablesAndTheirKind) {
  Topology topology = rail_cluster(4, 2, 1, 4, 4);
  topology = placed(std::move(topology), {0, 2, 1});
  const Fabric fabric(topology, 12);
  EXPECT_EQ(names(fabric, route(fabric, 0, 8)),
            "node 0 nic 0 -> pod 0 leaf 0; pod 0 leaf 0 -> node 2 nic 0");
  EXPECT_EQ(route(fabric, 0, 4).size(), 4u) << "the second node of the job is in the other pod";

  Topology mixed = nvswitch_cluster(4);
  Node small = mixed.node;
  small.gpus = 4;
  mixed.node_groups = {{.num_nodes = 2, .node = mixed.node, .device = {}},
                       {.num_nodes = 2, .node = small, .device = {}}};
  const Topology job = placed(mixed, {3, 0, 1});
  ASSERT_EQ(job.node_groups.size(), 2u);
  EXPECT_EQ(job.node_groups[0].node.gpus, 4);
  EXPECT_EQ(job.node_groups[1].num_nodes, 2);
  EXPECT_EQ(job.num_gpus(), 20);
}

}  // namespace
}  // namespace stepcast
