// Parameter servers, which reduce the data that the members of a group send them and return the sum
// to every member [Jiang et al. 2020, BytePS].
#pragma once

#include <vector>

#include "sim/base/quantity.h"

namespace stepcast {

struct ServerShares {
  /// The fraction of the reduced bytes that each dedicated parameter server handles. In the
  /// simulated network, each server is a separate node with one GPU, numbered after the workers'
  /// GPUs.
  std::vector<double> apart;
  /// Whether the workers' nodes act as parameter servers too. The bytes are then split so that all
  /// NICs are busy equally long.
  bool on_nodes = false;
  /// Whether the exchange is synchronous, so that every worker receives the sum over all workers.
  /// Otherwise each worker pushes its update and pulls the current values without waiting for the
  /// others.
  bool waits = true;
  /// The duration of one worker's asynchronous push and pull, including contention with the other
  /// workers at the parameter servers (network/server_queue.h).
  Seconds taken{};

  bool are_used() const { return !apart.empty() || on_nodes; }
};

}  // namespace stepcast
