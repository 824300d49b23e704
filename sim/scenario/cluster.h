// Reads a cluster: a topology with its device and network profiles. The scenario loader, the tables
// of measured step times and `stepcast check` all use this reader, so they reject the same inputs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/references.h"

namespace stepcast {

struct Cluster {
  Topology topology;
  /// The kernel-time profile of the cluster's main device type, topology.device. `network_profile`
  /// applies to the same device type.
  DeviceProfile device_profile;
  NetworkProfile network_profile;
  std::vector<DeviceKind> further_devices;  ///< other device types among the nodes
  /// The device type of each group of nodes: 0 means topology.device, and i > 0 means
  /// further_devices[i - 1].
  std::vector<std::uint32_t> device_of_group;
};

/// The kernel-time and network profiles that a scenario specifies to override those of its cluster
/// topology.
struct OwnProfiles {
  std::optional<JsonValue> device{}, network{};
};

/// Reads a cluster in two steps. The constructor reads the topology. Once the plan has determined
/// which nodes are used, read_devices() reads the profiles of their devices. `references` and
/// `problems` must outlive the reader.
class ClusterReader {
 public:
  /// Reads the topology. A missing `topology` is an error that the caller has already reported. The
  /// scenario's overriding profiles (`own`) are read even then.
  ClusterReader(std::optional<JsonValue> topology, OwnProfiles own, References& references,
                Problems& problems);

  /// Reads the profiles of the devices in use. Call it only if there were no errors so far.
  /// `in_use` specifies for each node group whether ranks run on it. Each device in use needs a
  /// device profile and, unless `num_ranks` is 1, a network profile that covers it.
  void read_devices(const std::vector<bool>& in_use, std::int64_t num_ranks);

  Cluster cluster;

 private:
  std::optional<JsonValue> named(std::string_view key, const std::optional<JsonValue>& own) const;
  std::uint32_t device_number(const NodeGroup& group, std::size_t number);
  void read_profile_of_group(std::size_t number, DeviceKind& kind);
  NetworkProfile network_for(const Device& device, std::int64_t num_ranks);

  std::optional<JsonValue> topology_;
  OwnProfiles own_;
  References& references_;
  Problems& problems_;
  std::vector<std::string> names_;  // device profile name for each of cluster.further_devices
};

/// Reads and validates a whole cluster, as load_scenario() does. Throws one Error with all
/// problems.
Cluster read_cluster(const JsonValue& topology, const Library& library);
/// Loads and validates a cluster from a shipped name or any path. Throws as read_cluster() does.
Cluster load_cluster(const std::string& name_or_path, const Library& library);

}  // namespace stepcast
