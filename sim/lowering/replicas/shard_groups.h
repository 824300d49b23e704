// Hybrid sharding (HSDP): each rank holds the same shard as one rank of every other shard group.
// Gradients that were reduced within the groups are all-reduced across them.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// All-reduces this rank's gradient shards across HSDP shard groups, after `reduced` signals the
/// end of the reduction within its group. Returns the event that signals the result, or `reduced`
/// if there is only one group.
EventId reduce_across_groups(StageWriter& writer, const Step& step, const GroupChannels& groups,
                             const std::vector<View>& parts, std::int64_t elements, Dtype dtype,
                             EventId reduced);

}  // namespace stepcast
