// Chooses the order in which ranks issue their trace nodes. A Chakra trace is a graph whose nodes
// run when they are ready, whereas the engine runs streams in a fixed order. Sorting each rank's
// graph on its own can stall or deadlock a pipeline, so all ranks are list-scheduled together.
#pragma once

#include <vector>

#include "sim/apps/interop/chakra/traced_transfers.h"

namespace stepcast {

/// Returns, for each rank, the indices of its trace nodes in the order in which they start. An idle
/// GPU or communicator runs the ready node with the lowest index. Transfers are timed with a fixed
/// latency and bandwidth, so the order does not depend on the network. On a deadlock, throws an
/// Error(kInput) that names the nodes involved.
std::vector<std::vector<std::uint32_t>> order_nodes(const MatchedGraphs& matched, const Job& job);

}  // namespace stepcast
