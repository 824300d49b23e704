#include "sim/apps/interop/topologies/node_sketch.h"

#include <algorithm>

namespace stepcast {

bool joins_all(const NodeSketch& sketch) {
  std::vector<bool> reached(static_cast<std::size_t>(sketch.gpus), false);
  reached[0] = true;
  for (bool more = true; more;) {
    more = false;
    for (const MeshLink& link : sketch.nvlinks) {
      const auto a = static_cast<std::size_t>(link.a), b = static_cast<std::size_t>(link.b);
      if (reached[a] == reached[b]) continue;
      reached[a] = reached[b] = more = true;
    }
  }
  return std::find(reached.begin(), reached.end(), false) == reached.end();
}

}  // namespace stepcast
