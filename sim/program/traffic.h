// The bytes that a rank sends in a step, by channel. Collectives are counted as ring algorithms,
// whichever algorithm is chosen, as a measure of the demand on the network [nccl-tests,
// doc/PERFORMANCE.md, "Bus Bandwidth"].
#pragma once

#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// Returns the average bytes that each of a group's `members` ranks sends for one op, or 0 if the
/// op does not communicate.
double bytes_sent(const What& what, std::size_t members);

/// Returns the size of the process group in which the rank at `place` runs the op `what`, or 1 if
/// the op does not communicate.
std::size_t members_of(const Job& job, const RankPlace& place, const What& what);

/// Returns the bytes that `rank` sends per training step on each communicator (Channel). If steps
/// differ periodically, it returns their average.
std::vector<double> bytes_sent(const Job& job, Rank rank);

}  // namespace stepcast
