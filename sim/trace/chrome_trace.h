// A trace as Chrome trace JSON: opens in Perfetto, chrome://tracing and TensorBoard. pid = rank,
// tid = stream, times in microseconds with three decimals, arrows from send to receive, a counter
// of live memory per rank. Two tracks above a rank's streams show what its kernels are for: passes
// by microbatch, and in them layers. A trace of a step that did not end says "complete":false.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "sim/trace/trace.h"

namespace stepcast {

/// `memory_by_program`: live bytes after each call of a program (memory_by_call); may be empty.
/// The ranks in `outlined` get only their passes, layers and memory, so readers of slices skip
/// them.
std::string chrome_trace(const Job& job, const Trace& trace,
                         const std::vector<std::vector<Bytes>>& memory_by_program,
                         const std::set<Rank>& outlined = {});

/// Returns the ranks to outline so that the others have about `most_ops` spans or fewer. The others
/// are evenly spread, and include the first rank, the last rank and the rank that ends the step.
std::set<Rank> ranks_to_outline(const Trace& trace, std::size_t most_ops);

}  // namespace stepcast
