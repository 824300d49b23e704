// Machines of several sizes from one topology file. "rtx4090-8.json" with "smaller_boxes": [2, 4]
// also provides the names "rtx4090-2" and "rtx4090-4".
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the names of the smaller boxes that a topology file of the library declares.
std::vector<std::string> smaller_box_names(const std::string& file);

/// Returns the topology of the smaller box `name`, or nothing if no file of the library declares
/// it. The box is one node of that file without NICs, with a share of its host's memory and power.
/// The server of a PCIe card also provides the boxes with 1 and 8 GPUs.
std::optional<JsonDocument> find_smaller_box(const std::string& name, const Library& library);

struct ResizedNodes {
  std::vector<std::string> changes;  ///< the overrides that resize a scenario's nodes
  std::string assumption;  ///< the assumption to report to the user; empty if there is none
};

/// Gives each node of the topology `name` `gpus` GPUs, with their share of the host and the NICs. A
/// single server becomes a cluster on Ethernet. Throws Error if the nodes differ or are too small.
ResizedNodes resized_nodes(const std::string& name, std::int64_t gpus, const Library& library);

}  // namespace stepcast
