// Rebuilds the sequence of GPU memory allocator calls for a recorded training step whose operators
// have been edited, so that the memory use of the edited script can be predicted.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/capture/record.h"

namespace stepcast::advice {

/// An allocation that is alive when the predicted step begins.
struct EarlierTensor {
  std::uint32_t id = 0;
  /// If the step frees this allocation and creates a replacement for the next step, the ID of the
  /// replacement; otherwise kNone.
  std::uint32_t successor = kNone;
};

/// Returns the bytes by which the peak memory of the other recorded steps exceeds that of the
/// predicted step. An evaluation or a longer batch can cause such an excess.
Bytes excess_of_other_steps(const AllocationLog& log);

/// Returns `rank` with a rebuilt sequence of allocator calls and renumbered allocations. The
/// sequence covers the script's setup, a first step that allocates the optimizer state, and the
/// predicted step. `excess` is the result of excess_of_other_steps(). That many bytes are allocated
/// before the predicted step, so that they count toward the peak, because no edit is known to
/// reduce them.
RankRecord with_new_history(RankRecord rank, const std::vector<EarlierTensor>& earlier,
                            Bytes excess);

}  // namespace stepcast::advice
