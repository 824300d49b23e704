// Parameter servers: machines that reduce the replicas' gradients [Jiang et al. 2020, BytePS].
#pragma once

#include <cstdint>

#include "sim/base/quantity.h"

namespace stepcast {

struct ParameterServers {
  std::int64_t count = 0;  ///< dedicated machines without GPUs on the cluster's network
  /// Bandwidth of each dedicated server, per direction; 0 means that of a GPU node.
  BytesPerSec nic_bandwidth{};
  bool on_workers = false;  ///< GPU nodes are servers too
  bool hashed = false;      ///< shards are assigned to servers by a hash; otherwise evenly
  bool waits = true;        ///< synchronous; if false, replicas do not wait for each other

  bool are_used() const { return count > 0 || on_workers; }
};

}  // namespace stepcast
