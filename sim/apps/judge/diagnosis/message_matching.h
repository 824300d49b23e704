// Pairs the sends and receives of a traced run, whose order differs from rank to rank.
#pragma once

#include <vector>

#include "sim/apps/judge/diagnosis/traced_run.h"

namespace stepcast {

/// Matches the point-to-point sends and receives in `messages`. Ops of one process group that end
/// at about the same time are added to `run` as one MatchedTransfer. The collectives of `run` must
/// already be matched, because they are used to align the ranks' clocks.
void match_messages(TracedRun& run, const std::vector<MatchedTransfer::Member>& messages);

}  // namespace stepcast
