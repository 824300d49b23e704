// Rebuilds the sequence of GPU memory allocator calls for a recorded training step whose operators
// have been edited, so that the memory use of the edited script can be predicted.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/capture/record.h"

namespace stepcast::advice {

/// An allocation that already exists at the start of the recorded step that is being predicted.
struct EarlierTensor {
  std::uint32_t id = 0;
  /// If the step frees this allocation and creates a replacement for the next step, the ID of the
  /// replacement; otherwise kNone.
  std::uint32_t successor = kNone;
};

/// A capture records several training steps, and one of them is used for the prediction. Returns
/// the bytes by which the peak memory of the other steps exceeds that step's peak. An evaluation or
/// a longer batch can cause such an excess.
Bytes excess_of_other_steps(const AllocationLog& log);

/// Returns `rank` with a rebuilt sequence of allocator calls and renumbered allocations. The
/// sequence covers the script's setup, a first step that allocates the optimizer state, and the
/// recorded step that is being predicted.
///
/// `excess` is the additional peak memory of the script's other steps (excess_of_other_steps()). No
/// script edit is known to reduce it, so it is allocated before the last step of the sequence and
/// counts toward the peak.
RankRecord with_new_history(RankRecord rank, const std::vector<EarlierTensor>& earlier,
                            Bytes excess);

}  // namespace stepcast::advice
