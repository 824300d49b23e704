#include "sim/capture/other_replicas.h"

#include <algorithm>
#include <map>
#include <set>

#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

template <typename Visit>
void for_each_payload(const RankRecord& rank, Visit visit) {
  for (const StepEntry& entry : rank.step)
    if (const auto* transfer = std::get_if<RecordedTransfer>(&entry);
        transfer && transfer->way == ChannelKind::kGroup && transfer->size >= kLeastPayload)
      visit(*transfer, rank.groups[transfer->group]);
}

/// The data-parallel axis of the grid of ranks.
struct ReplicaAxis {
  std::int64_t stride = 0, size = 1;

  std::int64_t index_of(std::int64_t rank) const { return rank / stride % size; }
  /// Returns the rank with the data-parallel coordinate `index` and the other coordinates of
  /// `rank`, in a grid with `new_size` replicas.
  Rank moved(std::int64_t rank, std::int64_t index, std::int64_t new_size) const {
    return static_cast<Rank>((rank / stride / size * new_size + index) * stride + rank % stride);
  }
};

ReplicaAxis replica_axis(const RankRecord& rank) {
  std::int64_t stride = rank.header.ranks, span = 0;
  for_each_payload(rank, [&](const RecordedTransfer&, const RecordedGroup& group) {
    if (group.role != GroupRole::kData || group.ranks.size() < 2) return;
    const std::int64_t step = group.ranks[1] - group.ranks[0];
    stride = std::min(stride, step);
    span = std::max(span, step * std::ssize(group.ranks));
  });
  return {stride, std::max<std::int64_t>(span / stride, 1)};
}

/// Renumbers the ranks of a recorded process group for a job with `new_size` data-parallel
/// replicas. A group that spans all replicas grows with them; others, such as HSDP's shard groups,
/// keep their size. Returns false if such a group cannot be formed with `new_size` replicas.
bool move_group(RecordedGroup& group, const ReplicaAxis& axis, std::int64_t new_size) {
  std::set<std::int64_t> indices;
  for (const Rank rank : group.ranks) indices.insert(axis.index_of(rank));
  const std::int64_t first = *indices.begin();
  const std::int64_t step = indices.size() > 1 ? *std::next(indices.begin()) - first : 1;
  const std::int64_t extent = step * std::ssize(indices);
  const bool grows = indices.size() > 1 && extent == axis.size;
  if (new_size % (grows ? step : extent) != 0 || (grows && step > 1 && new_size == step))
    return false;
  std::set<Rank> ranks;
  for (const Rank rank : group.ranks)
    if (axis.index_of(rank) == first)
      for (std::int64_t index = first; index < (grows ? new_size : first + extent); index += step)
        ranks.insert(axis.moved(rank, index, new_size));
  group.ranks.assign(ranks.begin(), ranks.end());
  return true;
}

/// Returns whether the rank's own optimizer writes every trained weight of the model. Dtypes are
/// counted separately, since a shard may be written both as master weights and in 16 bits.
bool updates_all_weights(const RankRecord& rank) {
  std::set<std::uint32_t> seen;
  std::map<Dtype, double> weights;
  for (const StepEntry& entry : rank.step)
    if (const auto* op = std::get_if<RecordedOperator>(&entry);
        op && op->phase == Phase::kOptimizer)
      for (const RecordedTensor& output : op->outputs)
        if (output.allocation != kNone && seen.insert(output.allocation).second &&
            rank.memory.allocations[output.allocation].category == BufferCategory::kParameters)
          weights[output.dtype] += output.elements();
  return !rank.header.parameters_are_per_rank &&
         std::ranges::any_of(weights, [&](const auto& each) {
           return each.second == static_cast<double>(rank.header.trainable_parameters);
         });
}

/// Returns whether `transfer` may broadcast updated weights. DDP also broadcasts the model's
/// buffers, but in a copy that the forward pass makes.
bool may_broadcast_weights(const RecordedTransfer& transfer, const RankRecord& rank) {
  return transfer.kind == CollectiveKind::kBroadcast &&
         std::ranges::none_of(transfer.written, [&](std::uint32_t id) {
           const Allocation& written = rank.memory.allocations[id];
           return written.category == BufferCategory::kActivations && written.module != 0;
         });
}

/// Returns the process group over which the optimizer state is sharded, or null if it is not
/// sharded.
const RecordedGroup* shard_group(const RankRecord& rank) {
  const RecordedGroup* shards = nullptr;
  std::int64_t tp = 1;
  Bytes gathered(0);
  // A contrastive loss may gather more bytes of activations than there are trained weights.
  const bool may_gather_weights = !updates_all_weights(rank);
  for_each_payload(rank, [&](const RecordedTransfer& transfer, const RecordedGroup& group) {
    if (group.role == GroupRole::kTensor) tp = std::max(tp, std::ssize(group.ranks));
    const bool spreads_weights = transfer.kind == CollectiveKind::kAllGather
                                     ? may_gather_weights
                                     : may_broadcast_weights(transfer, rank);
    if (group.role != GroupRole::kData || !spreads_weights) return;
    gathered += transfer.size;
    shards = &group;
  });
  return gathered.value() >= rank.header.trainable_parameters / tp ? shards : nullptr;
}

std::string reason_against(const RankRecord& rank, bool has_fewer) {
  std::string reason;
  const bool is_sharded = shards_state(rank);
  if (is_sharded && has_fewer) reason = "fewer shards need more memory";
  for_each_payload(rank, [&](const RecordedTransfer& transfer, const RecordedGroup& group) {
    if (group.role == GroupRole::kExperts || group.role == GroupRole::kContext)
      reason = "the script chooses its expert or context parallelism";
    else if (group.role == GroupRole::kData && !is_sharded &&
             transfer.kind == CollectiveKind::kAllGather)
      reason = "its replicas gather activations, whose size follows their number";
  });
  return reason;
}

bool move_rank(RankRecord& rank, const ReplicaAxis& axis, std::int64_t new_size) {
  const RecordedGroup* const shards = shard_group(rank);
  const auto count = [&] { return shards ? static_cast<double>(shards->ranks.size()) : 1; };
  const double shards_before = count();
  for (RecordedGroup& group : rank.groups)
    if (!move_group(group, axis, new_size)) return false;
  rank.update_share = shards_before / count();
  const auto moved = [&](std::int64_t own) {
    return axis.moved(own, axis.index_of(own), new_size);
  };
  for (StepEntry& entry : rank.step)
    if (auto* transfer = std::get_if<RecordedTransfer>(&entry); transfer && transfer->peer >= 0)
      transfer->peer = moved(transfer->peer);
  // With a single replica, drop the transfers whose group now has only one rank.
  std::erase_if(rank.step, [&](const StepEntry& entry) {
    const auto* const transfer = std::get_if<RecordedTransfer>(&entry);
    return new_size == 1 && transfer && rank.groups[transfer->group].ranks.size() == 1;
  });
  rank.header.rank = moved(rank.header.rank);
  rank.header.ranks = rank.header.ranks / axis.size * new_size;
  return true;
}

}  // namespace

bool shards_state(const RankRecord& rank) { return shard_group(rank) != nullptr; }

std::string change_replicas(Record& record, std::int64_t ranks) {
  const std::int64_t captured = record.ranks.front().header.ranks;
  const ReplicaAxis axis = replica_axis(record.ranks.front());
  if (axis.size == 1 || captured % (axis.stride * axis.size) != 0)
    return "that capture does not show how replicas communicate";
  const std::int64_t per_replica = captured / axis.size;
  if (ranks % per_replica != 0) return "a replica has " + counted(per_replica, "GPU");
  for (const RankRecord& rank : record.ranks)
    if (std::string reason = reason_against(rank, ranks < captured); !reason.empty()) return reason;
  Record changed = record;
  for (RankRecord& rank : changed.ranks)
    if (axis.index_of(rank.header.rank) != 0 || !move_rank(rank, axis, ranks / per_replica))
      return "its process groups do not fit that many ranks";
  record = std::move(changed);
  return "";
}

}  // namespace stepcast
