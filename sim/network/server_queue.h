// Computes the steady-state time that asynchronous replicas need to exchange weights with parameter
// servers. The replicas start at staggered times, and their transfers are simulated individually
// over several training steps.
//
// For any arrival order, n replicas and s servers complete at most min(n / (C + 2 m), s / m) steps
// per second. C is a replica's step time, and m is the time to send its data through one NIC.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/collective/servers.h"
#include "sim/cost/network_profile.h"
#include "sim/topology/fabric.h"

namespace stepcast {

struct ServerQueue {
  std::vector<std::vector<std::uint32_t>> workers;  ///< the GPUs of each worker
  ServerShares shares;
  Bytes size;    ///< bytes that a GPU pushes and pulls
  Seconds step;  ///< a worker's time between two exchanges
};

struct ServerPace {
  Seconds exchange;          ///< mean time of one push and pull, including queuing
  double updates_per_s = 0;  ///< exchanges per second of all workers together
  /// Mean number of other workers' updates that a worker has not seen when it pushes its own.
  double staleness = 0;
};

/// Simulates asynchronous workers that push to and pull from parameter servers, and returns their
/// steady-state timing. `profile` must already hold the parameters for the cluster's GPU
/// generation, which for_generation() fills in.
ServerPace find_server_pace(const Fabric& fabric, const NetworkProfile& profile,
                            const ServerQueue& queue);

}  // namespace stepcast
