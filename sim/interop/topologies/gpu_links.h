// Decides how the GPUs of a node are joined, and names the links that are missing.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/interop/topologies/node_sketch.h"

namespace stepcast {

/// Returns the number of links that each GPU has in `sketch.nvlinks`.
std::vector<std::int64_t> links_of_gpus(const NodeSketch& sketch);

/// Sets the GPU interconnect of a node in which GPU i has links[i] NVLinks to NVSwitches. Every GPU
/// is given the smallest of these counts. If a GPU has none, the node is modeled as a PCIe node in
/// which the other GPUs divide their links among each other.
void join_by_switches(const std::vector<std::int64_t>& links, NodeSketch& sketch);

/// Sets the GPU interconnect of a node with direct GPU-to-GPU links, from `sketch.nvlinks`.
void join_by_pairs(NodeSketch& sketch);

/// Sets the PCIe switches and the sockets from the switch and the socket of each GPU, given as
/// arbitrary IDs. Groups that the topology format cannot describe are left out with a note.
void group_by_pcie(const std::vector<std::size_t>& switches,
                   const std::vector<std::size_t>& sockets, NodeSketch& sketch);

}  // namespace stepcast
