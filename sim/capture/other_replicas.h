// Adapts the record of a captured script to a different number of data-parallel replicas. The batch
// size per replica stays the same.
#pragma once

#include <cstdint>
#include <string>

#include "sim/capture/record.h"

namespace stepcast {

/// Collectives below this size are ignored when inferring how a model is parallelized. They carry
/// loss values and status flags, and often span all ranks regardless of the parallelism.
inline constexpr Bytes kLeastPayload(1 << 16);

/// Returns whether the optimizer state is sharded across data-parallel replicas, in which case
/// memory per rank depends on the number of replicas.
bool shards_state(const RankRecord& rank);

/// Renumbers the ranks and process groups of `record` for a job of `ranks` ranks, and rescales each
/// rank's share of the optimizer step. Memory usage stays as it was captured. Returns "" on
/// success. If the script's behavior on that many ranks cannot be inferred, leaves `record`
/// unchanged and returns the reason.
std::string change_replicas(Record& record, std::int64_t ranks);

}  // namespace stepcast
