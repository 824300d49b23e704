// Who mixes weights with whom, as a table. All graphs look alike from every site: a neighbour is so
// many places away, on a ring of all sites or on a torus of q x q. So one eigenvalue for each
// frequency says how fast sites agree.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/sites.h"

namespace stepcast {

/// Where a site sends; it receives from as far on the other side.
struct GossipPeer {
  std::int64_t down = 0;   ///< rows of a torus; 0 on a ring
  std::int64_t right = 0;  ///< places in the row, which ends where it begins
  bool operator==(const GossipPeer&) const = default;
};

/// A row of the table.
struct GossipGraph {
  std::string_view name;
  /// The peers of each exchange, by turns; the same for ever where there is one turn.
  std::function<std::vector<std::vector<GossipPeer>>(std::int64_t sites)> turns;
  bool torus = false;  ///< the number of sites is a square
  std::string_view description;
};

std::span<const GossipGraph> gossip_graph_table();
/// Throws Error(kInput) listing the names that exist.
const GossipGraph& find_gossip_graph(std::string_view name);
/// Returns the row that the rule names, or the graph of its distances.
GossipGraph gossip_graph_of(const BetweenSites& rule);

/// The peers that a site has at some time, each once.
std::vector<GossipPeer> all_peers(const GossipGraph& graph, std::int64_t sites);
/// The site that `site` sends to, or with `back` the one that it receives from.
std::int64_t site_at(const GossipGraph& graph, std::int64_t sites, std::int64_t site,
                     const GossipPeer& peer, bool back = false);

/// How sites that take the mean with their neighbours come to agree.
struct GossipSpeed {
  /// What is left of a disagreement after an exchange, at the worst: the second largest eigenvalue
  /// of the mixing matrix, or where peers change by turns the geometric mean over them. 1 minus it
  /// is the spectral gap.
  double left = 0;
  /// Exchanges until every site has heard of every other one.
  std::int64_t exchanges_to_all = 0;
};
GossipSpeed gossip_speed(const GossipGraph& graph, std::int64_t sites);

}  // namespace stepcast
