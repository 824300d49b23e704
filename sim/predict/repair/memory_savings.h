// Lists the changes of a scenario that save memory.
#pragma once

#include <span>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Makes one increment of a change, such as halving the microbatch, and returns false if there is
/// none left. It sets only its own fields; repair_plan() finds what has to follow.
using MemorySaving = bool (*)(Scenario&);

/// Returns the savings that `software` has, in the order in which to combine them. A framework for
/// fine-tuning tries those of `fine_tuning` before it shards or offloads.
std::vector<MemorySaving> memory_savings_of(const Software& software,
                                            std::span<const MemorySaving> fine_tuning);

}  // namespace stepcast
