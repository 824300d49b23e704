// Marks the connections of a drawing with their load and their faults.
#pragma once

#include <map>
#include <span>
#include <utility>

#include "sim/topology/fabric.h"

namespace stepcast {

struct LinkMark {
  bool is_faulty = false;  ///< Faults have reduced the link's capacity.
  double peak = 0;         ///< demand over capacity, in the busier direction
  auto operator<=>(const LinkMark&) const = default;
};

struct LinkMarks {
  std::map<std::pair<Vertex, Vertex>, LinkMark>
      between;  ///< keyed by the link's two endpoints, in ascending order
  /// The NIC whose node the drawing should include: it is at or below a faulty NIC or leaf link, or
  /// else the most loaded one.
  Vertex featured;
};

/// Marks the links between nodes. `fabric` was built from `topology`.
LinkMarks mark_links(const Topology& topology, const Fabric& fabric,
                     std::span<const double> peak_of_link);

}  // namespace stepcast
