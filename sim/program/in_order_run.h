// The fast path of find_deadlock(). It executes a pipeline's programs under stricter ordering rules
// than real streams have, which avoids the need for vector clocks.
//
// Here a rank's CPU blocks at any op that may depend on one of the rank's unfinished transfers, so
// every transfer can start as soon as it is issued. The k-th transfer on a channel is therefore
// finished once all participants have issued k transfers, and the only state is one counter per
// channel. Real ranks block less often, so if this execution completes, the real one does too.
#pragma once

#include <span>

#include "sim/program/job.h"

namespace stepcast {

/// Returns true if the ranks in `pipeline` are proven not to deadlock (rendezvous.h). A result of
/// false is inconclusive. The caller must already have verified the job's group memberships and
/// that its sends and receives match.
bool ends_in_issue_order(const Job& job, std::span<const Rank> pipeline);

}  // namespace stepcast
