// Sums over parameter servers, against the closed forms of Jiang et al. 2020 (BytePS).
#include <gtest/gtest.h>

#include "sim/network/collective_flows.h"
#include "sim/network/server_queue.h"
#include "tests/network/small_clusters.h"

namespace stepcast {
namespace {

/// Nodes of one GPU with a network card of 10 Gb/s, and the last ones of them servers.
Topology ethernet(std::int64_t nodes) {
  Topology topology = nvswitch_cluster({.nodes = nodes, .nics = 1});
  topology.node.gpus = 1;
  topology.node.nic_bandwidth = BytesPerSec(1.25e9);
  topology.fabric = {.kind = FabricKind::kSingleSwitch};
  return topology;
}

constexpr std::int64_t kResNet50 = 102'228'128;  ///< bytes of its weights in fp32
constexpr double kOneCopy = kResNet50 / 1.25e9;  ///< m: 81.8 ms

ServerShares even(int servers) {
  return {.apart = std::vector(static_cast<std::size_t>(servers), 1.0 / servers)};
}

/// Returns the time of a reduction over `workers` nodes, in multiples of the time to send the
/// buffer once through a NIC.
double copies_of(int workers, const ServerShares& shares) {
  const int servers = static_cast<int>(shares.apart.size());
  const Fabric fabric(ethernet(workers + servers), workers + servers);
  GroupGeometry group(fabric, gpus(static_cast<std::uint32_t>(workers)));
  group.find_servers(fabric, shares);
  const FlowPlan plan =
      plan_collective(group, ideal_network_profile(), CollectiveKind::kAllReduce, Bytes(kResNet50));
  return (plan.uncontended - plan.latency).value() / kOneCopy;
}

// The time grows with workers / servers, and stops falling once their numbers are equal.
TEST(ParameterServers, OfTheirOwnGetTheBytesOfAllWorkers) {
  EXPECT_NEAR(copies_of(16, even(4)), 4, 1e-9);
  EXPECT_NEAR(copies_of(16, even(8)), 2, 1e-9);
  EXPECT_NEAR(copies_of(16, even(16)), 1, 1e-9);
  EXPECT_NEAR(copies_of(16, even(32)), 1, 1e-9);
}

// Theorem 1: 2 n (n - 1) / (n^2 + k n - 2 k) for k machines beside n workers that serve, too. With
// none it is the time of a ring.
TEST(ParameterServers, OnWorkersShareTheBytesAsTheoremOneSays) {
  const auto beside = [](int servers) {
    ServerShares shares = even(servers);
    shares.on_nodes = true;
    return shares;
  };
  EXPECT_NEAR(copies_of(8, beside(0)), 1.750, 5e-4);
  EXPECT_NEAR(copies_of(8, beside(2)), 1.474, 5e-4);
  EXPECT_NEAR(copies_of(8, beside(4)), 1.273, 5e-4);
  EXPECT_NEAR(copies_of(8, beside(8)), 1.000, 5e-4);
  EXPECT_NEAR(copies_of(2, beside(4)), 1.000, 5e-4) << "one stage of a pipeline";
}

TEST(ParameterServers, TheFullestSetsThePace) {
  EXPECT_NEAR(copies_of(16, {.apart = {0.4, 0.2, 0.2, 0.2}}), 0.4 * 16, 1e-9);
}

ServerPace pace_of(int workers, int servers) {
  const Fabric fabric(ethernet(workers + servers), workers + servers);
  ServerQueue queue{
      .workers = {}, .shares = even(servers), .size = Bytes(kResNet50), .step = Seconds(0.25)};
  for (const std::uint32_t gpu : gpus(static_cast<std::uint32_t>(workers)))
    queue.workers.push_back({gpu});
  return find_server_pace(fabric, ideal_network_profile(), queue);
}

// The bound is min(n / (C + 2 m), s / m) updates per second. The servers' NICs are sometimes idle,
// which costs up to a third. With equal speeds, a worker's weights are stale by one update of each
// other worker.
TEST(ParameterServers, ThatNobodyWaitsForReachTwoThirdsOfTheBound) {
  for (const int workers : {16, 64})
    for (const int servers : {1, 4, 8, 16}) {
      const ServerPace pace = pace_of(workers, servers);
      const double bound = std::min(workers / (0.25 + 2 * kOneCopy), servers / kOneCopy);
      EXPECT_LE(pace.updates_per_s, bound * 1.001) << workers << " " << servers;
      EXPECT_GE(pace.updates_per_s, bound * 0.65) << workers << " " << servers;
      EXPECT_NEAR(pace.staleness, workers - 1, 0.05 * workers) << workers << " " << servers;
    }
}

TEST(ParameterServers, ThatNobodyWaitsForLoseToHashCollisions) {
  // One worker and one server under different leaves, with two uplinks of half a NIC each. Their
  // one flow is pinned to one uplink, so a push and a pull take 2 m each instead of m.
  const auto exchange = [](bool hashed) {
    Topology topology = ethernet(2);
    topology.fabric = {
        .kind = FabricKind::kFatTree, .nodes_per_leaf = 1, .hashed = hashed, .uplinks = 2};
    const ServerQueue queue{
        .workers = {{0}}, .shares = even(1), .size = Bytes(kResNet50), .step = Seconds(0.25)};
    return find_server_pace(Fabric(topology, 2), ideal_network_profile(), queue).exchange.value();
  };
  EXPECT_NEAR(exchange(false), 2 * kOneCopy, 1e-6);
  EXPECT_NEAR(exchange(true), 4 * kOneCopy, 1e-6);
}

}  // namespace
}  // namespace stepcast
