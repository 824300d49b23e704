// A sign-compressed all-reduce that sends one bit per element, in two rounds: each rank reduces one
// shard, then sends the signs of the result to all others [Tang et al. 2021, 1-bit Adam, section
// 4.3].
#pragma once

#include "sim/lowering/stage_writer.h"

namespace stepcast {

/// Returns `elements` padded so that each of `ranks` shards has a whole number of bytes of signs.
std::int64_t padded_for_signs(std::int64_t elements, std::int64_t ranks);

/// The arguments of a sign-compressed (1-bit) all-reduce. `from` and `sum` each hold
/// padded_for_signs() fp32 elements.
struct SignedSum {
  BufferId from = kNone;  ///< this rank's input; the compression error remains in it
  BufferId sum = kNone;
  std::int64_t elements = 0;  ///< number of elements in `from` and in `sum`
  std::int64_t ranks = 1;     ///< size of the data-parallel group (Channel::kData)
  /// Whether error feedback also covers the second compression, that of the reduced shard: its
  /// error is then added in the next training step instead of being dropped.
  bool keeps_rest = true;
};
void write_signed_sum(StageWriter& writer, const SignedSum& what, EventId exchanged);

}  // namespace stepcast
