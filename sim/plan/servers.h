// Parameter servers: machines that reduce the replicas' gradients [Jiang et al. 2020, BytePS].
#pragma once

#include <cstdint>

#include "sim/base/quantity.h"

namespace stepcast {

struct ParameterServers {
  std::int64_t count = 0;  ///< the number of dedicated server machines, which have no GPUs
  /// The NIC bandwidth of each dedicated server, per direction. The value 0 selects the total NIC
  /// bandwidth of a GPU node.
  BytesPerSec nic_bandwidth{};
  bool on_workers = false;  ///< whether the GPU nodes also act as parameter servers
  bool hashed = false;      ///< whether shards are assigned to servers by hash instead of evenly
  bool waits = true;        ///< true for synchronous training, false for asynchronous training

  bool are_used() const { return count > 0 || on_workers; }
};

}  // namespace stepcast
