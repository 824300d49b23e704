// HTML page for a cluster: its components, bandwidth and cost.
#pragma once

#include <string>

#include "sim/topology/inspect.h"
#include "sim/topology/switchgear.h"
#include "sim/topology/upkeep.h"

namespace stepcast {

std::string topology_page(const Topology& topology, const FabricReport& fabric,
                          const Switchgear& gear, const Upkeep& upkeep);

}  // namespace stepcast
