// The table of gossip graphs, which define the sites that average weights with each other. All
// graphs are symmetric: a neighbor is at a fixed offset on a ring of all sites or on a q x q torus.
// One eigenvalue per frequency therefore gives the rate of convergence.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/sites.h"

namespace stepcast {

/// A neighbor in gossip averaging, given as an offset on a ring or torus of sites (groups of
/// replicas). A site sends to this offset and receives from the opposite one.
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
/// Returns the gossip topology of `rule`: one built from the peer offsets `rule.distances` if there
/// are any, or else the one that `rule.graph` names.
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
  /// The worst-case fraction of the difference between the weights of replica groups that remains
  /// after one gossip exchange: the second largest eigenvalue of the mixing matrix, or the
  /// geometric mean over the cycle of a time-varying graph. The spectral gap is 1 minus this value.
  double left = 0;
  /// The number of gossip exchanges until information from every group of replicas (site) has
  /// reached every other group.
  std::int64_t exchanges_to_all = 0;
};
GossipSpeed gossip_speed(const GossipGraph& graph, std::int64_t sites);

}  // namespace stepcast
