// Extends a record to another number of data-parallel replicas. Each keeps its batch.
#pragma once

#include <cstdint>
#include <string>

#include "sim/capture/record.h"

namespace stepcast {

/// Collectives below this size carry losses and flags, often over all ranks, and so do not show how
/// the model is parallelized.
inline constexpr Bytes kLeastPayload(1 << 16);

/// Returns whether the replicas shard the optimizer's state, so that their number changes memory.
bool shards_state(const RankRecord& rank);

/// Changes the ranks and groups of `record` to those of a job of `ranks` ranks, and rescales each
/// rank's part of the optimizer step. Memory stays as it was captured. If the record does not
/// determine what the script does on that many ranks, it is left unchanged and the reason is
/// returned.
std::string change_replicas(Record& record, std::int64_t ranks);

}  // namespace stepcast
