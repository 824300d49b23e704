// Steady-state exchange time of asynchronous replicas with parameter servers, each replica at a
// different point of its step. Simulated flow by flow for several steps of every replica.
//
// Upper bound for any order of arrivals: n replicas with step time C, whose bytes take time m over
// one NIC, complete at most min(n / (C + 2 m), s / m) steps per second with s servers.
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
/// steady-state timing. `profile` must be specialized to the GPUs with for_generation().
ServerPace find_server_pace(const Fabric& fabric, const NetworkProfile& profile,
                            const ServerQueue& queue);

}  // namespace stepcast
