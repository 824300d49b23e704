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

/// The offset that a site sends to. It receives from the opposite offset.
struct GossipPeer {
  std::int64_t down = 0;   ///< rows of a torus; 0 on a ring
  std::int64_t right = 0;  ///< columns; a row wraps around
  bool operator==(const GossipPeer&) const = default;
};

/// A row of the table.
struct GossipGraph {
  std::string_view name;
  /// Returns the peers of successive exchanges, which repeat cyclically. A static graph has one
  /// turn.
  std::function<std::vector<std::vector<GossipPeer>>(std::int64_t sites)> turns;
  bool torus = false;  ///< the number of sites is a square
  std::string_view description;
};

std::span<const GossipGraph> gossip_graph_table();
/// Throws Error(kInput) listing the names that exist.
const GossipGraph& find_gossip_graph(std::string_view name);
/// Returns the row that the rule names, or the graph of its distances.
GossipGraph gossip_graph_of(const BetweenSites& rule);

/// Returns the distinct peers of a site over all turns.
std::vector<GossipPeer> all_peers(const GossipGraph& graph, std::int64_t sites);
/// Returns the site that `site` sends to or, with `back`, receives from.
std::int64_t site_at(const GossipGraph& graph, std::int64_t sites, std::int64_t site,
                     const GossipPeer& peer, bool back = false);

/// How fast sites converge when they average with their neighbors.
struct GossipSpeed {
  /// The worst-case fraction of a disagreement that remains after an exchange: the second largest
  /// eigenvalue of the mixing matrix, or the geometric mean over the turns of a time-varying graph.
  /// The spectral gap is 1 minus this value.
  double left = 0;
  /// Number of exchanges until information from every site has reached every other site.
  std::int64_t exchanges_to_all = 0;
};
GossipSpeed gossip_speed(const GossipGraph& graph, std::int64_t sites);

}  // namespace stepcast
