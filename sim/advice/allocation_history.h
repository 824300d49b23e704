// Writes the allocator's calls for a step that has been edited.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/capture/record.h"

namespace stepcast::advice {

/// An allocation that is alive when the predicted step begins.
struct EarlierTensor {
  std::uint32_t id = 0;
  std::uint32_t successor = kNone;  ///< the allocation with which the step replaces it
};

/// Returns the bytes by which the peak memory of the other recorded steps exceeds that of the
/// predicted step. An evaluation or a longer batch can cause such an excess.
Bytes excess_of_other_steps(const AllocationLog& log);

/// Returns `rank` with a new sequence of allocator calls: those of the script's setup, of a first
/// step that allocates the optimizer state, and of the predicted step. The allocations are
/// renumbered. `excess` (see above) is allocated before the predicted step, because no edit is
/// known to reduce it.
RankRecord with_new_history(RankRecord rank, const std::vector<EarlierTensor>& earlier,
                            Bytes excess);

}  // namespace stepcast::advice
