// Chooses the order in which ranks issue their trace nodes. A Chakra trace is a graph whose nodes
// run when they are ready, whereas the engine runs streams in a fixed order. Sorting each rank's
// graph on its own can stall or deadlock a pipeline, so all ranks are list-scheduled together.
#pragma once

#include <vector>

#include "sim/interop/chakra/traced_transfers.h"

namespace stepcast {

/// Returns the indices of each rank's nodes in the order of their start. An idle GPU or
/// communicator takes the ready node with the lowest index. Transfers take a nominal time, so the
/// order is the same for every network. Throws Error(kInput) that names the nodes of a deadlock.
std::vector<std::vector<std::uint32_t>> order_nodes(const MatchedGraphs& matched, const Job& job);

}  // namespace stepcast
