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
  /// Load of each link, in integer multiples of the fraction `unit` of the buffer. The busiest
  /// link's load is exact; the others are rounded.
  LinkWeights links;
  double unit = 0;
  /// Whether the reduction is synchronous. If not (ServerShares::waits), no link loads or latency
  /// are computed, and an exchange lasts `taken`.
  bool waits = true;
  Seconds taken;
};

/// Returns the link loads of a parameter-server reduction by `group`, whose GPUs are ordered by
/// node. Throws Error(kUnsupported) if too many nodes act as servers to simulate every pair.
ServerLoads find_server_loads(const Fabric& fabric, const GroupGeometry& group,
                              const ServerShares& shares);

/// Returns the flows of an all-reduce of `size` bytes through parameter servers.
FlowPlan plan_by_servers(const ServerLoads& loads, const NetworkProfile& profile, Bytes size);

}  // namespace stepcast
