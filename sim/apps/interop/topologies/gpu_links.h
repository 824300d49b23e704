// Determines the GPU interconnect of an imported node (NVSwitch, direct links or PCIe), and warns
// about missing links.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/apps/interop/topologies/node_sketch.h"

namespace stepcast {

/// Returns the number of links that each GPU has in `sketch.nvlinks`.
std::vector<std::int64_t> links_of_gpus(const NodeSketch& sketch);

/// Sets the GPU interconnect of a node in which GPU i has links[i] NVLinks to NVSwitches. Every GPU
/// is given the smallest nonzero count. If some GPU has no NVLink, the node is modeled as a PCIe
/// node, and the links of the other GPUs become direct links between those GPUs.
void join_by_switches(const std::vector<std::int64_t>& links, NodeSketch& sketch);

/// Sets the GPU interconnect of a node with direct GPU-to-GPU links, from `sketch.nvlinks`.
void join_by_pairs(NodeSketch& sketch);

/// Sets the number of GPUs per PCIe switch and the number of CPU sockets. switches[i] and
/// sockets[i] are arbitrary IDs of the PCIe switch and the socket of GPU i. A grouping that the
/// topology format cannot represent, such as unequal groups, is omitted with a note.
void group_by_pcie(const std::vector<std::size_t>& switches,
                   const std::vector<std::size_t>& sockets, NodeSketch& sketch);

}  // namespace stepcast
