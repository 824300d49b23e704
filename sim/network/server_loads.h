// Link loads of a reduction through parameter servers. Every node sends a shard to each server and
// receives the sum; the GPUs of a node split its outgoing traffic.
#pragma once

#include "sim/collective/servers.h"
#include "sim/network/link_weights.h"

namespace stepcast {

class GroupGeometry;
struct FlowPlan;
struct NetworkProfile;

struct ServerLoads {
  /// Seconds per buffer byte that the busiest intra-node and inter-node links need at nominal
  /// capacity. Pushes and pulls overlap.
  double intra = 0, inter = 0;
  Seconds latency;  ///< round-trip link latency of the longest route
  /// The unit flow carries the fraction `unit` of the buffer. The busiest link's load is exact; the
  /// others are rounded to integer weights.
  LinkWeights links;
  double unit = 0;
  /// False if members are asynchronous (ServerShares::waits); the fields above are then empty.
  bool waits = true;
  Seconds taken;
};

/// Returns the loads for `group`, whose GPUs are ordered by node. Throws Error(kUnsupported) if too
/// many nodes act as servers to simulate every pair.
ServerLoads find_server_loads(const Fabric& fabric, const GroupGeometry& group,
                              const ServerShares& shares);

/// Returns the flows of an all-reduce of `size` bytes through the servers.
FlowPlan plan_by_servers(const ServerLoads& loads, const NetworkProfile& profile, Bytes size);

}  // namespace stepcast
