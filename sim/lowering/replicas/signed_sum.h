// A sum over replicas of which only signs travel, a bit for each element, in two rounds: everybody
// sums a part, and gives all others the signs of that [Tang et al. 2021, 1-bit Adam, section 4.3].
#pragma once

#include "sim/lowering/stage_writer.h"

namespace stepcast {

/// Elements of buffers that so many ranks can share out in whole bytes of signs.
std::int64_t padded_for_signs(std::int64_t elements, std::int64_t ranks);

/// Both buffers hold padded_for_signs() fp32 elements.
struct SignedSum {
  BufferId from = kNone;  ///< of this rank; what the signs leave out stays in it
  BufferId sum = kNone;
  std::int64_t elements = 0;  ///< of each
  std::int64_t ranks = 1;     ///< of Channel::kData
  /// What the second round leaves out is added in the next step. Else it is lost.
  bool keeps_rest = true;
};
void write_signed_sum(StageWriter& writer, const SignedSum& what, EventId exchanged);

}  // namespace stepcast
