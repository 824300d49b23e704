// The fast path of find_deadlock(): runs a pipeline under stricter rules, which need no vector
// clocks.
//
// The CPU of a rank stops at any op that may depend on an unfinished transfer of its own, so a
// transfer is ready to start as soon as it is issued. The k-th transfer on a channel is then
// finished when all participants have issued k, and one counter per channel is all the state. Real
// ranks wait for no more than these do: if this run ends, so does theirs.
#pragma once

#include <span>

#include "sim/program/job.h"

namespace stepcast {

/// Returns true only if `pipeline` cannot deadlock (rendezvous.h). False may be a false alarm. The
/// job's group memberships and the matching of its transfers must already be verified.
bool ends_in_issue_order(const Job& job, std::span<const Rank> pipeline);

}  // namespace stepcast
