// Hybrid sharding (HSDP): each rank holds the same shard as one rank of every other shard group.
// Gradients that were reduced within the groups are all-reduced across them.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class ShardGroups {
 public:
  /// Creates an object that emits HSDP's gradient all-reduce across shard groups. Keeps references
  /// to its arguments.
  ShardGroups(StageWriter& writer, const Step& step, const GroupChannels& groups)
      : writer_(writer), step_(step), groups_(groups) {}

  /// All-reduces this rank's gradient shards across HSDP shard groups, after `reduced` signals the
  /// end of the reduction within its group. Returns the event that signals the result, or `reduced`
  /// if there is only one group.
  EventId add_up(const std::vector<View>& parts, std::int64_t elements, Dtype dtype,
                 EventId reduced);

 private:
  StageWriter& writer_;
  const Step& step_;
  const GroupChannels& groups_;
};

}  // namespace stepcast
