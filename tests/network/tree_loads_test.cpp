// Double trees, by hand: halves of a channel's share that pass a link.
#include "sim/network/tree_loads.h"

#include <gtest/gtest.h>

#include "sim/network/group_geometry.h"
#include "tests/network/network_shapes.h"

namespace stepcast {
namespace {

/// Halves on all links of a kind.
int halves_on(const Fabric& fabric, const GroupGeometry& group, LinkKind kind) {
  int halves = 0;
  for (const LinkWeight& use : group.tree_links()) {
    if (fabric.links()[use.link].kind != kind) continue;
    const int here = static_cast<int>(use.weight) * group.halves_per_tree_unit();
    EXPECT_TRUE(halves == 0 || halves == here) << use.link;
    halves = here;
  }
  return halves;
}

TEST(TreeLoads, NicsSendTwiceTheBufferFromFourNodesOn) {
  // Two nodes: one half up one tree, one down the other. Three: the root sends two down, and one up
  // in the other tree. Four: who is inside sends two down and one up, and one up as a leaf.
  for (const auto& [nodes, halves] : {std::pair{2, 2}, {3, 3}, {4, 4}, {8, 4}, {13, 4}}) {
    const Fabric fabric(nvswitch_cluster({.nodes = nodes}), nodes * 8);
    const GroupGeometry group(fabric, gpus(static_cast<std::uint32_t>(nodes), 8));
    EXPECT_EQ(halves_on(fabric, group, LinkKind::kNicUp), halves) << nodes;
    EXPECT_EQ(halves_on(fabric, group, LinkKind::kNicDown), halves) << nodes;
    EXPECT_DOUBLE_EQ(group.tree_inter_bandwidth(), 2 * 25e9 / halves) << nodes;
  }
}

TEST(TreeLoads, ChainsSendBothWays) {
  // Who is in the middle sends S up and S down; of two GPUs each sends S.
  const Fabric fabric(nvswitch_cluster({.nodes = 1}), 8);
  EXPECT_EQ(halves_on(fabric, GroupGeometry(fabric, gpus(8)), LinkKind::kGpuUp), 4);
  EXPECT_EQ(halves_on(fabric, GroupGeometry(fabric, gpus(2)), LinkKind::kGpuUp), 2);
}

TEST(TreeLoads, ChainsOfAllRailsSpareTheirHeads) {
  // 8 channels, each with another GPU at its head and another at its end: of 8 * 4 halves a GPU
  // sends 2 less in either.
  const Fabric fabric(nvswitch_cluster({.nodes = 4}), 32);
  EXPECT_EQ(halves_on(fabric, GroupGeometry(fabric, gpus(32)), LinkKind::kGpuUp), 28);
}

TEST(TreeLoads, LeavesCarryEveryEdgeThatLeavesThem) {
  // 8 nodes, two on a leaf. NCCL's trees are 0-4, 4-{2, 6}, 2-{1, 3}, 6-{5, 7} and 7-3, 3-{1, 5},
  // 1-{0, 2}, 5-{4, 6}: two and four edges leave nodes 2 and 3. Leaf 8 : 1 of 8 NICs: 25 GB/s.
  const Fabric fabric(
      with_fabric({.kind = FabricKind::kFatTree, .nodes_per_leaf = 2, .oversubscription = 8}), 64);
  const GroupGeometry group(fabric, gpus(8, 8));
  EXPECT_EQ(halves_on(fabric, group, LinkKind::kLeafUp), 6);
  EXPECT_DOUBLE_EQ(group.tree_inter_bandwidth(), 2 * 25e9 / 6);
}

TEST(TreeLoads, LinksThatCanLimitKeepOddLoads) {
  // 7 nodes, four on a leaf at 4 : 1. Seven of the two trees' edges join the leaves.
  const Fabric thin(
      with_fabric({.kind = FabricKind::kFatTree, .nodes_per_leaf = 4, .oversubscription = 4}), 56);
  EXPECT_EQ(halves_on(thin, GroupGeometry(thin, gpus(7, 8)), LinkKind::kLeafUp), 7);
  // The uplink of a leaf with one node carries what its NIC does.
  const Fabric full(with_fabric({.kind = FabricKind::kFatTree, .nodes_per_leaf = 1}), 24);
  EXPECT_EQ(halves_on(full, GroupGeometry(full, gpus(3, 8)), LinkKind::kLeafUp), 3);
}

TEST(TreeLoads, LargeGridsAreCountedAsSmallOnes) {
  // Walks go both ways: four halves for every ring's hop, where no chain has its ends.
  for (const std::vector<std::int64_t>& dims : {std::vector<std::int64_t>{4, 4, 4}, {8, 8, 16}}) {
    const Fabric fabric(grid(IntraNode::kTorus, dims), dims[0] * dims[1] * dims[2]);
    const GroupGeometry group(fabric, gpus(static_cast<std::uint32_t>(fabric.num_gpus())), false);
    EXPECT_DOUBLE_EQ(group.tree_intra_bandwidth(), group.intra_bandwidth() / 2);
  }
}

}  // namespace
}  // namespace stepcast
