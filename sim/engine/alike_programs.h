// Finds rank programs whose blocks (op sequences) have identical timing, op by op. For example, the
// middle stages of a pipeline differ only in the order in which they run their blocks. Results that
// depend only on the blocks can be computed once for all such programs.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// Returns, for each program of the job, the index of the first program whose blocks (op sequences)
/// take the same time op by op. That may be its own index.
std::vector<std::uint32_t> first_alike(const Job& job);

/// Returns whether two jobs are identical for timing purposes: they have the same process groups,
/// and each rank runs equally timed ops in the same order.
bool take_same_time(const Job& a, const Job& b);

}  // namespace stepcast
