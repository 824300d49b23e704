#include "sim/lowering/replicas/shard_groups.h"

#include <utility>

namespace stepcast {

EventId ShardGroups::add_up(const std::vector<View>& parts, EventId reduced) {
  if (step_.sharers() == step_.copies()) return reduced;
  const GroupChannel& shards = groups_.find("shards");
  const Dtype dtype = step_.reduced_dtype();
  CollectiveOp op{.stream = shards.stream,
                  .channel = shards.channel,
                  .kind = CollectiveKind::kAllReduce,
                  .size = Bytes(0),
                  .dtype = dtype,
                  .after = reduced};
  for (const View& part : parts) {
    const std::int64_t elements = part.layout.elements() / (part.own_part ? step_.sharers() : 1);
    op.size += Bytes(elements * size_of(dtype));
    op.parts.push_back({.from = part, .to = part});
  }
  writer_.collective(std::move(op), shards.reduced);
  return shards.reduced;
}

}  // namespace stepcast
