// Reads and describes the failed and slow parts of a fabric, and applies them to the NICs.
// shapes/leaf_spine.h applies them to uplinks.
#pragma once

#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "sim/topology/topology.h"

namespace stepcast {

/// Reads the list `faults` into a fabric whose other fields are read. `groups` are its nodes.
void read_faults(const JsonValue& list, std::span<const NodeGroup> groups, Problems& problems,
                 FabricSpec& fabric);

/// Adds a fault to a fabric whose nodes are `groups`, and returns an empty string. If the fabric
/// lacks the part, or the fault would disconnect a node, it returns the reason and adds nothing.
std::string add_fault(const Fault& fault, std::span<const NodeGroup> groups, FabricSpec& fabric);

/// Describes each fault of a topology: "2 uplinks of leaf 3 at 50 % speed".
std::vector<std::string> fault_texts(const Topology& topology);

/// Returns the fabrics of a topology: its only one, or one for each data center.
std::vector<const FabricSpec*> fabrics_of(const Topology& topology);

/// Returns the topology as it was built, without any faults.
Topology without_faults(Topology topology);

/// The speeds of NICs, as fractions of the nominal speed, by node and NIC.
using NicSpeeds = std::map<std::pair<std::int64_t, std::int64_t>, double>;

/// The nodes of a job, with the faults of their NICs applied.
struct FaultyNodes {
  /// A failed NIC is counted in Node::dead_nics, and the working NICs are renumbered without a gap.
  std::vector<NodeGroup> groups;
  NicSpeeds slow_nics;  ///< by node of the job and working NIC
};
FaultyNodes faulty_nodes(const Topology& topology, std::int64_t num_gpus);

}  // namespace stepcast
