// Parameter servers, which reduce the data that the members of a group send them and return the sum
// to every member [Jiang et al. 2020, BytePS].
#pragma once

#include <vector>

#include "sim/base/quantity.h"

namespace stepcast {

struct ServerShares {
  /// The fraction of the bytes that each dedicated server handles. The last GPUs of the fabric
  /// represent these servers, one node each.
  std::vector<double> apart;
  /// The group's nodes are servers too. The bytes are then split so that all NICs are busy equally
  /// long.
  bool on_nodes = false;
  /// Synchronous: every member receives the sum over all members. Otherwise each member pushes its
  /// update and pulls the current values without waiting for the others.
  bool waits = true;
  /// Duration of an asynchronous exchange while others are in flight (network/server_queue.h).
  Seconds taken{};

  bool are_used() const { return !apart.empty() || on_nodes; }
};

}  // namespace stepcast
