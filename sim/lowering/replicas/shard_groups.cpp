#include "sim/lowering/replicas/shard_groups.h"

#include <utility>

namespace stepcast {

EventId ShardGroups::add_up(const std::vector<View>& parts, std::int64_t elements, Dtype dtype,
                            EventId reduced) {
  if (step_.sharers() == step_.copies()) return reduced;
  const GroupChannel& shards = groups_.find("shards");
  CollectiveOp op{.stream = shards.stream,
                  .channel = shards.channel,
                  .kind = CollectiveKind::kAllReduce,
                  .size = Bytes(elements * size_of(dtype)),
                  .dtype = dtype,
                  .after = reduced};
  for (const View& part : parts) op.parts.push_back({.from = part, .to = part});
  writer_.collective(std::move(op), shards.reduced);
  return shards.reduced;
}

}  // namespace stepcast
