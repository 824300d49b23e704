// The table of gossip graphs, which define which sites (groups of replicas) average their weights
// with each other. Every site has its peers at the same offsets on a ring or a q x q torus. The
// eigenvectors of the mixing matrix are therefore Fourier modes, which makes the convergence rate
// easy to compute.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/sites.h"

namespace stepcast {

/// A peer in gossip averaging, given as an offset on a ring or torus of sites (groups of replicas).
/// Site i sends to site i + offset and receives from site i - offset.
struct GossipPeer {
  std::int64_t down = 0;   ///< offset in rows of the torus; 0 on a ring
  std::int64_t right = 0;  ///< offset in columns, wrapping around
  bool operator==(const GossipPeer&) const = default;
};

/// A gossip topology, such as a ring: the neighbors with which each site (group of replicas)
/// averages its weights.
struct GossipGraph {
  std::string_view name;
  /// Returns the peers of a site (a group of replicas) in each successive gossip exchange; the list
  /// repeats cyclically. A static topology has one entry.
  std::function<std::vector<std::vector<GossipPeer>>(std::int64_t sites)> turns;
  bool torus = false;  ///< the sites form a torus, so their number must be a square
  std::string_view description;
};

std::span<const GossipGraph> gossip_graph_table();
/// Returns the gossip topology called `name`. Throws Error(kInput), listing the valid names, if
/// there is none.
const GossipGraph& find_gossip_graph(std::string_view name);
/// Returns the gossip topology that `rule` specifies. Uses the explicit peer offsets in
/// `rule.distances` if there are any, and otherwise looks up `rule.graph` by name.
GossipGraph gossip_graph_of(const BetweenSites& rule);

/// Returns the distinct peers with which a site (a group of replicas) averages over a full cycle of
/// gossip exchanges.
std::vector<GossipPeer> all_peers(const GossipGraph& graph, std::int64_t sites);
/// Returns the index of the site (group of replicas) to which `site` sends in a gossip exchange. If
/// `back` is set, returns the one from which it receives.
std::int64_t site_at(const GossipGraph& graph, std::int64_t sites, std::int64_t site,
                     const GossipPeer& peer, bool back = false);

/// How fast gossip averaging makes the weights of different groups of replicas (sites) converge.
struct GossipSpeed {
  /// The worst-case fraction of the weight difference between sites that remains after one gossip
  /// exchange. It equals the modulus of the mixing matrix's second largest eigenvalue, so the
  /// spectral gap is 1 minus this value. For a time-varying graph, it is the geometric mean over
  /// one cycle.
  double left = 0;
  /// The number of gossip exchanges until information from every group of replicas (site) has
  /// reached every other group.
  std::int64_t exchanges_to_all = 0;
};
GossipSpeed gossip_speed(const GossipGraph& graph, std::int64_t sites);

}  // namespace stepcast
