// Link loads of a reduction through parameter servers. Every node sends a shard to each server and
// receives the sum; the GPUs of a node split its outgoing traffic.
#pragma once

#include <cstdint>
#include <functional>

#include "sim/collective/servers.h"
#include "sim/network/link_weights.h"

namespace stepcast {

class GroupGeometry;
struct FlowPlan;
struct NetworkProfile;

struct ServerLoads {
  /// The transfer times of the busiest intra-node link (`intra`) and the busiest inter-node link
  /// (`inter`) at nominal bandwidth, in seconds per byte of the reduced buffer. They assume that
  /// pushes to the servers overlap with pulls from them.
  double intra = 0, inter = 0;
  Seconds latency;  ///< round-trip link latency of the longest route
  /// The load of each link as an integer weight. A link with weight w carries about the fraction
  /// w*unit of the bytes being reduced. Weights are rounded down, but are at least 1.
  LinkWeights links;
  double unit = 0;
  /// Whether the reduction is synchronous (ServerShares::waits). For an asynchronous exchange, no
  /// link loads or latency are computed, and `taken` gives its duration.
  bool waits = true;
  Seconds taken;
};

struct ServerMessage {
  std::uint32_t from = 0, to = 0;  ///< GPUs of the fabric
  double share = 0;                ///< of the reduced buffer
  bool is_push = false;
};
/// Visits the messages of a synchronous reduction. Throws as find_server_loads() does.
void for_each_server_message(const Fabric& fabric, const GroupGeometry& group,
                             const ServerShares& shares,
                             const std::function<void(const ServerMessage&)>& visit);

/// Returns the link loads of a parameter-server reduction by `group`, whose GPUs are ordered by
/// node. Throws Error(kUnsupported) if too many nodes act as servers to simulate every pair.
ServerLoads find_server_loads(const Fabric& fabric, const GroupGeometry& group,
                              const ServerShares& shares);

/// Returns the flows of an all-reduce of `size` bytes through parameter servers. `slowdown` divides
/// the bandwidth between nodes (collisions.h).
FlowPlan plan_by_servers(const ServerLoads& loads, const NetworkProfile& profile, Bytes size,
                         double slowdown);

}  // namespace stepcast
