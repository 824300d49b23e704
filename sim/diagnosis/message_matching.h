// Pairs the sends and receives of a traced run, whose order differs from rank to rank.
#pragma once

#include <vector>

#include "sim/diagnosis/traced_run.h"

namespace stepcast {

/// Adds a MatchedTransfer to `run` for each set of `messages` that end together in one process
/// group. The collectives of `run` must be matched already, since they show how the ranks' clocks
/// differ.
void match_messages(TracedRun& run, const std::vector<MatchedTransfer::Member>& messages);

}  // namespace stepcast
