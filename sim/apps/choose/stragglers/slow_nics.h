// Slows the NICs of one node, for --slow and --jitter.
#pragma once

#include <algorithm>

#include "sim/topology/topology.h"

namespace stepcast {

/// Divides the bandwidth that the NICs deliver, sqrt(nic_bandwidth x filled_line_rate), by
/// `factor`. nic_bandwidth stays, because it determines the size of the uplinks.
inline void slow_down_nics(Node& node, double factor) {
  if (factor == 1) return;
  const BytesPerSec filled = node.filled_line_rate > BytesPerSec{}
                                 ? std::min(node.filled_line_rate, node.nic_bandwidth)
                                 : node.nic_bandwidth;
  node.filled_line_rate = filled / (factor * factor);
}

}  // namespace stepcast
