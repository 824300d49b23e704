// Computes the load and fault status with which a drawing of the network marks each link.
#pragma once

#include <map>
#include <span>
#include <utility>

#include "sim/topology/fabric.h"

namespace stepcast {

struct LinkMark {
  bool is_faulty = false;  ///< Faults have reduced the link's capacity.
  /// The peak bandwidth demand divided by the capacity, in the link's busier direction.
  double peak = 0;
  auto operator<=>(const LinkMark&) const = default;
};

struct LinkMarks {
  std::map<std::pair<Vertex, Vertex>, LinkMark>
      between;  ///< keyed by the link's two endpoints, in ascending order
  /// A NIC whose node the drawing should include, so that the worst NIC link or leaf uplink is
  /// visible. A faulty link counts as worst; otherwise the link with the highest load does.
  Vertex featured;
};

/// Returns the peak load and the fault status of each inter-node link, for display in a drawing of
/// the network. `fabric` must have been built from `topology`.
LinkMarks mark_links(const Topology& topology, const Fabric& fabric,
                     std::span<const double> peak_of_link);

}  // namespace stepcast
