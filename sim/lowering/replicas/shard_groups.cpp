#include "sim/lowering/replicas/shard_groups.h"

#include <utility>

namespace stepcast {

EventId reduce_across_groups(StageWriter& writer, const Step& step, const GroupChannels& groups,
                             const std::vector<View>& parts, std::int64_t elements, Dtype dtype,
                             EventId reduced) {
  if (step.sharers() == step.copies()) return reduced;
  const GroupChannel& shards = groups.find("shards");
  CollectiveOp op = shards.all_reduce(parts, elements, dtype);
  op.after = reduced;
  writer.collective(std::move(op), shards.reduced);
  return shards.reduced;
}

}  // namespace stepcast
