// Computes the bytes that a rank sends in a step, by channel. To measure the demand on the network,
// every collective is counted as if it used the ring algorithm [nccl-tests, doc/PERFORMANCE.md,
// "Bus Bandwidth"].
#pragma once

#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// Returns the average bytes that each of a group's `members` ranks sends for one op, or 0 if the
/// op does not communicate.
double bytes_sent(const What& what, std::size_t members);

/// Returns the size of the process group in which the rank at `place` runs the collective `what`.
/// Returns 1 if `what` is not a collective.
std::size_t members_of(const Job& job, const RankPlace& place, const What& what);

/// Returns the bytes that `rank` sends per training step on each communicator (Channel). If steps
/// differ periodically, it returns their average.
std::vector<double> bytes_sent(const Job& job, Rank rank);

}  // namespace stepcast
