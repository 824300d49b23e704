// Decides which hosts of an imported network have GPUs, and which of their ports serve the GPUs. An
// InfiniBand subnet dump also lists storage servers, CPU nodes and older GPU nodes, and has no GPU
// information. So each host's links are compared with the NICs of the node in the user's
// --topology.
#pragma once

#include <cstddef>
#include <string>

#include "sim/apps/interop/topologies/fabric_sketch.h"

namespace stepcast {

/// The NICs that a host is expected to have.
struct ExpectedHost {
  std::size_t nics = 0;
  double speed = 0;  ///< bandwidth of one NIC, in bytes per second
  std::size_t gpus = 0;
  std::string cluster;     ///< the name of the topology that these values come from
  bool is_stated = false;  ///< whether the user chose that topology with --topology
};

/// Assigns adapters without a host name to hosts, or drops them. Also merges apparent hosts that
/// are really the adapters of a single host, listed under names such as "gpu01-3". Throws
/// Error(kInput) if hosts are expected to have several NICs, but the file does not show which
/// adapters belong to the same host.
void group_adapters(const ExpectedHost& expected, FabricSketch& sketch);

/// Removes all hosts from `sketch` except the GPU hosts, and returns their typical number of ports.
/// The GPU hosts are those that best match `expected`, plus hosts of the same type with some links
/// missing. If `are_selected` is set, the user has chosen the hosts, so host names and link speeds
/// are ignored. Throws Error(kUsage) if it is ambiguous which hosts have the GPUs.
std::size_t keep_gpu_hosts(const ExpectedHost& expected, bool are_selected, FabricSketch& sketch);

/// Removes the ports that do not serve GPUs: those whose speed differs from the majority, and those
/// in excess of what the GPUs can use. All hosts must have the same number of ports.
void keep_gpu_ports(const ExpectedHost& expected, FabricSketch& sketch);

/// Warns if the host names have different prefixes, such as gpu01 and cpu01, because all hosts are
/// assumed to have GPUs.
void warn_of_host_names(FabricSketch& sketch);

}  // namespace stepcast
