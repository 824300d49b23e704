// Graphs of sites against the eigenvalues of their mixing matrices.
#include "sim/plan/gossip_graphs.h"

#include <gtest/gtest.h>

#include <cmath>

namespace stepcast {
namespace {

double left(const char* graph, std::int64_t sites) {
  return gossip_speed(find_gossip_graph(graph), sites).left;
}

TEST(GossipGraph, LeavesTheSecondLargestEigenvalue) {
  for (const std::int64_t sites : {16, 64, 256}) {
    const double n = static_cast<double>(sites), turn = 2 * std::acos(-1.0);
    EXPECT_NEAR(left("ring", sites), 1.0 / 3 + 2.0 / 3 * std::cos(turn / n), 1e-12);
    EXPECT_NEAR(left("torus", sites), 0.6 + 0.4 * std::cos(turn / std::sqrt(n)), 1e-12);
    const double powers = std::log2(n);
    EXPECT_NEAR(left("exponential", sites), (powers - 1) / (powers + 1), 1e-12);
    EXPECT_EQ(left("one_peer_exponential", sites), 0);
    EXPECT_EQ(left("complete", sites), 0);
  }
  EXPECT_NEAR(left("ring", 16), 0.949253, 1e-6);
  EXPECT_NEAR(left("torus", 64), 0.882843, 1e-6);
}

TEST(GossipGraph, CountsExchangesUntilAllHaveHeardOfAll) {
  const auto exchanges = [](const char* graph, std::int64_t sites) {
    return gossip_speed(find_gossip_graph(graph), sites).exchanges_to_all;
  };
  EXPECT_EQ(exchanges("one_peer_exponential", 64), 6);
  EXPECT_EQ(exchanges("there_and_back_exponential", 64), 11);
  EXPECT_EQ(exchanges("ring", 64), 32);
  EXPECT_EQ(exchanges("torus", 64), 8);
  EXPECT_EQ(exchanges("exponential", 64), 6);
  EXPECT_EQ(exchanges("complete", 64), 1);
}

/// Returns each site's value after one period of gossip, if site 0 starts with 1 and the rest with
/// 0.
std::vector<double> shares_after_all_turns(const GossipGraph& graph, std::int64_t sites) {
  std::vector<double> share(static_cast<std::size_t>(sites));
  share[0] = 1;
  for (const auto& peers : graph.turns(sites)) {
    std::vector<double> next = share;
    for (std::int64_t site = 0; site < sites; ++site)
      for (const GossipPeer& peer : peers)
        next[static_cast<std::size_t>(site_at(graph, sites, site, peer))] +=
            share[static_cast<std::size_t>(site)];
    for (double& value : next) value /= static_cast<double>(peers.size() + 1);
    share = next;
  }
  return share;
}

// Ying et al. 2021, theorem 2, needs a power of two.
TEST(GossipGraph, OnePeerByTurnsGivesEverybodyTheMean) {
  const GossipGraph& graph = find_gossip_graph("one_peer_exponential");
  for (const double share : shares_after_all_turns(graph, 64)) EXPECT_EQ(share, 1.0 / 64);
  const std::vector<double> twelve = shares_after_all_turns(graph, 12);
  EXPECT_EQ(*std::min_element(twelve.begin(), twelve.end()), 0.0625);
  EXPECT_EQ(*std::max_element(twelve.begin(), twelve.end()), 0.125);
}

TEST(GossipGraph, ReceivesFromWhereItsMessagesAreSent) {
  for (const GossipGraph& graph : gossip_graph_table())
    for (const GossipPeer& peer : all_peers(graph, 16))
      for (std::int64_t site = 0; site < 16; ++site)
        EXPECT_EQ(site_at(graph, 16, site_at(graph, 16, site, peer), peer, true), site);
}

}  // namespace
}  // namespace stepcast
