// Tests the detection of links that can never be saturated, on small clusters.
#include "sim/engine/ample_links.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/engine/small_jobs.h"

namespace stepcast {
namespace {

std::size_t count(const std::vector<bool>& links) {
  return static_cast<std::size_t>(std::ranges::count(links, true));
}

TEST(AmpleLinks, UplinksThatCarryAllCardsAtOnce) {
  // Four nodes of one GPU, two to a leaf, a spine: an uplink and a downlink for each leaf.
  const Fabric wide(rail_cluster(4, 2, 1, 1, 1), 4);
  const std::vector<bool> ample = AmpleLinks(wide).result();
  EXPECT_EQ(count(ample), 4u);
  for (std::size_t link = 0; link < ample.size(); ++link)
    EXPECT_EQ(ample[link], wide.links()[link].kind == LinkKind::kLeafUp ||
                               wide.links()[link].kind == LinkKind::kLeafDown);
}

TEST(AmpleLinks, UplinksOfAGraphCarryNoTrafficBetweenSpines) {
  // Two leaves with one NIC each are joined by two spines. Every link is as fast as a NIC.
  Topology topology = rail_cluster(2, 1, 1, 1, 1);
  FabricSpec& graph = topology.fabric = {};
  graph.kind = FabricKind::kGraph;
  graph.switches = {"l0", "l1", "s0", "s1"};
  for (const std::int64_t leaf : {0, 1}) {
    graph.nic_plugs.push_back({.node = leaf, .nic = 0, .plugged_into = leaf});
    for (const std::int64_t spine : {2, 3})
      graph.switch_links.push_back(
          {.a = leaf, .b = spine, .bandwidth = topology.node.nic_bandwidth, .latency = {}});
  }
  EXPECT_EQ(count(AmpleLinks(Fabric(topology, 2)).result()), 8u);
}

TEST(AmpleLinks, NotThinOnesThatFollowEachOther) {
  // An uplink and a downlink each have the bandwidth of one NIC. Either could be ignored as long as
  // the other limits the flows, but not both.
  EXPECT_EQ(count(AmpleLinks(Fabric(rail_cluster(4, 2, 2, 1, 1), 4)).result()), 0u);
}

TEST(AmpleLinks, NotThoseThatCarryMoreThanCameIn) {
  const Fabric fabric(rail_cluster(4, 2, 1, 1, 1), 4);
  AmpleLinks links(fabric);
  std::vector<LinkId> path;
  fabric.route(0, 2, path);
  LinkWeights loads;
  for (const LinkId link : path) loads.push_back({link, 1});
  links.check(loads);
  EXPECT_EQ(count(links.result()), 4u);
  for (LinkWeight& load : loads)
    if (fabric.links()[load.link].kind == LinkKind::kLeafUp) load.weight = 3;
  links.check(loads);
  EXPECT_EQ(count(links.result()), 3u);
}

}  // namespace
}  // namespace stepcast
