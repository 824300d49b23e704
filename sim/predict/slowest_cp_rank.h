// Finds the slowest context-parallel rank. These ranks wait for each other in every layer, so it is
// enough to simulate the program of the slowest rank.
#pragma once

#include <cstdint>
#include <optional>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the index of the context-parallel rank whose attention takes longest, or nullopt without
/// context parallelism. The ranks differ only in the shapes of their kernels. Throws
/// Error(kUnsupported) if the device profile cannot estimate the time of an attention kernel.
std::optional<std::int64_t> slowest_cp_rank(const Scenario& scenario);

}  // namespace stepcast
