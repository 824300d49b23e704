// Selects the nodes of one data center, whose NICs alone determine the size of its fabric.
#pragma once

#include "sim/topology/topology.h"

namespace stepcast {

/// Returns `topology` with only the node groups that have a node among the cluster's `count` nodes
/// from `first` on, or with all groups if none has. The result serves to size switches and links:
/// its node counts are not adjusted.
Topology with_groups_of_site(Topology topology, std::int64_t first, std::int64_t count);

}  // namespace stepcast
