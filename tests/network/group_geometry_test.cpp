// How groups lie in networks that are not alike everywhere: over a WAN, without a spine, in grids.
#include "sim/network/group_geometry.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "sim/network/collective_flows.h"
#include "tests/network/small_clusters.h"

namespace stepcast {
namespace {

/// Two data centres of two nodes with four NICs, 5 ms apart.
Topology two_sites() {
  Topology topology = nvswitch_cluster({.nodes = 4, .nics = 4});
  const FabricSpec site{.kind = FabricKind::kSingleSwitch};
  topology.data_centers = {{.name = "east", .num_nodes = 2, .fabric = site},
                           {.name = "west", .num_nodes = 2, .fabric = site}};
  topology.wan = {{.a = 0, .b = 1, .bandwidth = BytesPerSec(10e9), .latency = Seconds(5e-3)}};
  return topology;
}

std::uint32_t weight_on_wan(const Fabric& fabric, const LinkWeights& weights) {
  std::uint32_t most = 0;
  for (const LinkWeight& use : weights)
    if (fabric.links()[use.link].kind == LinkKind::kWan) most = std::max(most, use.weight);
  return most;
}

TEST(GroupGeometry, AGroupThatIsMovedToAnotherNodeEqualsOneThatIsPlacedThere) {
  const Fabric fabric(two_sites(), 32);
  using Gpus = std::vector<std::uint32_t>;
  const GroupGeometry first(fabric, Gpus{25, 26, 29}), placed(fabric, Gpus{9, 10, 13});
  const GroupGeometry moved = first.moved_to(fabric, placed.members()).value_or(first);
  EXPECT_EQ(moved.members(), placed.members());
  EXPECT_EQ(moved.ring(0), placed.ring(0));
  for (const Algorithm algorithm : kAllAlgorithms)
    EXPECT_EQ(moved.links_of(algorithm), placed.links_of(algorithm));
  EXPECT_FALSE(first.moved_to(fabric, Gpus{10, 11, 14}));
  EXPECT_FALSE(GroupGeometry(fabric, Gpus{0, 8}).moved_to(fabric, Gpus{16, 24}));
}

TEST(GroupGeometry, ARingCrossesTheWanOnceEachWay) {
  const Fabric fabric(two_sites(), 32);
  // The communicator takes nodes of east and west in turn.
  std::vector<std::uint32_t> order;
  for (const std::uint32_t node : {0u, 2u, 1u, 3u})
    for (std::uint32_t gpu = 0; gpu < 8; ++gpu) order.push_back(node * 8 + gpu);
  const GroupGeometry group(fabric, order);
  EXPECT_EQ(group.num_channels(), 4);
  EXPECT_EQ(weight_on_wan(fabric, group.ring_links()), 4u);  // each channel once
  EXPECT_DOUBLE_EQ(group.inter_bandwidth(), 10e9);
  EXPECT_DOUBLE_EQ(group.ring_latency().value(), 10e-3);
}

TEST(GroupGeometry, ATreeCrossesTheWanAsOftenAsItsDeepestBranch) {
  // Tree 0 over nodes 0 .. 3: 3 is the root, 1 hangs on it, 0 and 2 on 1. From 2 (west) over 1
  // (east) to 3 (west): twice.
  const Fabric fabric(two_sites(), 32);
  EXPECT_DOUBLE_EQ(GroupGeometry(fabric, gpus(32)).tree_latency().value(), 10e-3);
  EXPECT_DOUBLE_EQ(GroupGeometry(fabric, gpus(16)).tree_latency().value(), 0);
}

TEST(GroupGeometry, LatencyOfLinksReachesThePlans) {
  Topology near = two_sites();
  near.wan[0].latency = Seconds{};
  const Fabric far_apart(two_sites(), 32), close(near, 32);
  const NetworkProfile profile = ideal_network_profile();
  const auto added = [&](CollectiveKind kind, const CollectiveChoice& forced) {
    const auto time = [&](const Fabric& fabric) {
      const GroupGeometry group(fabric, gpus(32));
      return plan_collective(group, profile, kind, Bytes(1'000'000), forced).uncontended.value();
    };
    return time(far_apart) - time(close);
  };
  EXPECT_NEAR(added(CollectiveKind::kAllGather, {}), 10e-3, 1e-12);
  EXPECT_NEAR(added(CollectiveKind::kAllReduce, {.algorithms = {Algorithm::kRing}}), 20e-3, 1e-12);
  EXPECT_NEAR(added(CollectiveKind::kAllReduce, {.algorithms = {Algorithm::kTree}}), 20e-3, 1e-12);
  EXPECT_NEAR(added(CollectiveKind::kAllToAll, {}), 5e-3, 1e-12);
  const PairGeometry pair(far_apart, 0, 31);
  EXPECT_DOUBLE_EQ(pair.latency().value(), 5e-3);
  EXPECT_NEAR(plan_p2p(pair, profile, Bytes(10'000'000)).uncontended.value(), 5e-3 + 1e-3, 1e-12);
}

TEST(GroupGeometry, ATorusUsesAllLinksOfAChip) {
  // 4 x 4 x 4 chips with six links of 50 GB/s: twelve cycles both ways share them evenly.
  Topology topology = nvswitch_cluster({});
  topology.node.gpus = 64;
  topology.node.intra = IntraNode::kTorus;
  topology.node.intra_bandwidth = BytesPerSec(50e9);
  topology.node.dims = {4, 4, 4};
  topology.node.nics = 0;
  const GroupGeometry group(Fabric(topology, 64), gpus(64));
  EXPECT_EQ(group.num_channels(), 24);
  EXPECT_DOUBLE_EQ(group.intra_bandwidth(), 300e9);
  EXPECT_FALSE(group.has_switch());
}

TEST(GroupGeometry, UnevenNodesUseAsManyNicsAsTheSmallestHas) {
  Topology topology = nvswitch_cluster({.nodes = 2, .nics = 8});
  NodeGroup large{.num_nodes = 2, .node = topology.node, .device = {}};
  NodeGroup small = large;
  small.node.gpus = small.node.nics = 2;
  topology.node_groups = {large, small};
  const Fabric fabric(topology, 20);
  const GroupGeometry group(fabric, gpus(20));
  EXPECT_EQ(group.num_nodes(), 4);
  EXPECT_EQ(group.ranks_per_node(), 8);
  EXPECT_EQ(group.num_channels(), 2);
  EXPECT_DOUBLE_EQ(group.inter_bandwidth(), 50e9);
}

TEST(GroupGeometry, RefusesMoreChannelsThanAnyCommunicatorHas) {
  Topology topology = nvswitch_cluster({.nodes = 2});
  topology.node.gpus = 256;
  topology.node.nics = 256;
  topology.node.intra = IntraNode::kTorus;
  topology.node.dims = {4, 8, 8};
  try {
    const GroupGeometry group(Fabric(topology, 512), gpus(512));
    FAIL();
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kUnsupported);
    EXPECT_NE(std::string(error.what()).find("describe several NICs"), std::string::npos);
  }
}

TEST(GroupGeometry, ADeadNicLeavesSevenRails) {
  Topology topology = nvswitch_cluster({.nodes = 3});
  NodeGroup all{.num_nodes = 1, .node = topology.node, .device = {}}, maimed = all;
  maimed.node.nics = 7;
  maimed.node.dead_nics = 1;
  topology.node_groups = {all, maimed, all};
  const Fabric fabric(topology, 24);
  const GroupGeometry group(fabric, gpus(24));
  EXPECT_EQ(group.num_rails(), 7);
  EXPECT_DOUBLE_EQ(group.inter_bandwidth(), 7 * 25e9);
}

TEST(GroupGeometry, AdaptiveSwitchesSpreadWhatOneBundleCantCarry) {
  // Groups of two nodes, 8 NICs of 25 GB/s each; 25 GB/s between every two of 16 groups. A ring
  // over two groups has 200 GB/s with detours over 14 idle ones, and 25 without.
  Topology topology = nvswitch_cluster({.nodes = 32});
  topology.fabric = {.kind = FabricKind::kDragonfly,
                     .nodes_per_router = 1,
                     .routers_per_group = 2,
                     .local_bandwidth = BytesPerSec(400e9),
                     .global_bandwidth = BytesPerSec(25e9)};
  const auto bandwidth = [&](FabricRouting routing) {
    topology.fabric.routing = routing;
    return GroupGeometry(Fabric(topology, 32), gpus(32)).inter_bandwidth();
  };
  EXPECT_DOUBLE_EQ(bandwidth(FabricRouting::kMinimal), 25e9);
  EXPECT_DOUBLE_EQ(bandwidth(FabricRouting::kAdaptive), 200e9);
}

TEST(GroupGeometry, AnExchangeReachesTheBisectionOfADragonfly) {
  // All 8 groups in use, 10 GB/s between every two: 4 x 4 bundles cross the middle, 160 GB/s. Of
  // the 128 GPUs each sends half of its bytes there: 64 x rate / 2 = 160 GB/s.
  Topology topology = nvswitch_cluster({.nodes = 16});
  topology.fabric = {.kind = FabricKind::kDragonfly,
                     .nodes_per_router = 1,
                     .routers_per_group = 2,
                     .local_bandwidth = BytesPerSec(400e9),
                     .global_bandwidth = BytesPerSec(10e9),
                     .routing = FabricRouting::kAdaptive};
  const GroupGeometry group(Fabric(topology, 128), gpus(128));
  // all_to_all_inter_bandwidth() counts what leaves the node, 120 of 128 parts.
  EXPECT_NEAR(group.all_to_all_inter_bandwidth() * 128 / 120, 5e9, 2e7);
}

TEST(GroupGeometry, AShiftWaitsForTheWanBesideASlowerNic) {
  // Six nodes; the WAN joins 2 to 3 and 5 to 0, and neither of these messages crosses node 1.
  Topology topology = two_sites();
  topology.num_nodes = 6;
  for (DataCenter& site : topology.data_centers) site.num_nodes = 3;
  topology.wan[0].bandwidth = BytesPerSec(100e9);
  topology.data_centers[0].fabric.faults = {{.part = Fault::Part::kNic, .index = 1, .speed = 0.5}};
  const Fabric fabric(topology, 48);
  GroupGeometry group(fabric, gpus(6, 8));
  group.find_shift(fabric, gpus(6, 8));
  // 5 ms of flight, and 125 MB at half of 25 GB/s.
  const FlowPlan plan = plan_collective(group, ideal_network_profile(), CollectiveKind::kSendRecv,
                                        Bytes(125'000'000));
  EXPECT_NEAR(plan.uncontended.value(), 5e-3 + 10e-3, 1e-9);
}

TEST(GroupGeometry, AHierarchicalRingPaysForRelaysInADragonfly) {
  // A ring over the 8 routers of a group gets 8 / 2 cables of 25 GB/s from each, not 7.
  Topology topology = nvswitch_cluster({.nodes = 8});
  topology.fabric = {.kind = FabricKind::kDragonfly,
                     .uplinks = 7,
                     .nodes_per_router = 1,
                     .routers_per_group = 8,
                     .local_bandwidth = BytesPerSec(25e9),
                     .global_bandwidth = BytesPerSec(25e9),
                     .routing = FabricRouting::kAdaptive};
  const ScheduledWay way{CollectiveKind::kAllReduce, Algorithm::kHierarchical};
  const GroupGeometry group(Fabric(topology, 64), gpus(64), false, {&way, 1});
  const ScheduleLoads& loads = group.schedules().front();
  double seconds_per_byte = 0;
  for (const ScheduleStep& step : loads.steps) seconds_per_byte += step.inter / loads.chunks;
  EXPECT_NEAR(2 * 7.0 / 8 / seconds_per_byte, 100e9, 1);
}

TEST(GroupGeometry, AMeshOfMoreThanEightGpusUsesItsLinks) {
  const auto links_in_use = [](const Topology& topology) {
    const auto count = static_cast<std::uint32_t>(topology.num_gpus());
    return GroupGeometry(Fabric(topology, count), gpus(count), false).intra_bandwidth() / 25e9;
  };
  EXPECT_DOUBLE_EQ(links_in_use(full_mesh_node(9)), 8);
  EXPECT_DOUBLE_EQ(links_in_use(full_mesh_node(16)), 15);
  Topology loop = full_mesh_node(16);
  std::erase_if(loop.node.mesh, [](MeshLink link) { return (link.b - link.a) % 14 != 1; });
  EXPECT_DOUBLE_EQ(links_in_use(loop), 2);
  // 62 rings on 32 NICs would need 992 channels. 56 need 224, and share each link in twos.
  Topology two = full_mesh_node(32);
  two.num_nodes = 2;
  two.node.nics = 32;
  EXPECT_DOUBLE_EQ(links_in_use(two), 28);
}

TEST(GroupGeometry, TheRowsOfOneBoardCloseThroughTheirSwitches) {
  // Like a torus, it has four links for each GPU.
  Topology topology = nvswitch_cluster({.nvlink = 25e9});
  topology.node.gpus = 16;
  topology.node.intra = IntraNode::kHammingMesh;
  topology.node.dims = topology.node.board = {4, 4};
  EXPECT_DOUBLE_EQ(GroupGeometry(Fabric(topology, 16), gpus(16)).intra_bandwidth(), 4 * 25e9);
}

}  // namespace
}  // namespace stepcast
