// Where replicas share out their weights in several groups, each rank holds the same part as one of
// every other group: what the groups have summed of its gradients is added up over all of them.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class ShardGroups {
 public:
  /// Keeps the references.
  ShardGroups(StageWriter& writer, const Step& step, const GroupChannels& groups)
      : writer_(writer), step_(step), groups_(groups) {}

  /// Adds up this rank's parts of gradients, which are complete within the group once `reduced` is
  /// reached. Returns the event at which they are complete: `reduced` where there is one group.
  EventId add_up(const std::vector<View>& parts, std::int64_t elements, Dtype dtype,
                 EventId reduced);

 private:
  StageWriter& writer_;
  const Step& step_;
  const GroupChannels& groups_;
};

}  // namespace stepcast
