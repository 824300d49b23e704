#include "sim/engine/slice.h"

#include <algorithm>

#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

/// Returns whether a program sends an all-to-all or a shift on `channel`. Their loads depend on the
/// number of peers.
bool has_exchange(const Job& job, Channel channel) {
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops)
        if (const auto* const collective = std::get_if<Collective>(&op.what);
            collective && collective->channel == channel &&
            collective->kind >= CollectiveKind::kAllToAll)
          return true;
  return false;
}

class Slicer {
 public:
  /// `stride` is the distance between the ranks of consecutive replicas.
  Slicer(const Job& job, std::size_t node_gpus, Rank stride, std::uint32_t period,
         std::uint32_t periods)
      : job_(job), node_gpus_(node_gpus), stride_(stride), period_(period), periods_(periods) {}

  std::optional<JobSlice> run() const {
    ChannelSet inner = kNoChannels, spanning = kNoChannels;
    for (std::uint32_t id = 0; id < job_.groups.size(); ++id) {
      const Group& group = job_.groups[id];
      const bool is_inner = std::ranges::all_of(group.ranks, [&](Rank rank) {
        return period_of(rank) == period_of(group.ranks.front());
      });
      if (group.servers.are_used() || (!is_inner && !spans_periods(id))) return std::nullopt;
      (is_inner ? inner : spanning) |= set_of(group.channel);
    }
    if ((inner & spanning) != kNoChannels) return std::nullopt;
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank)
      if (job_.ranks[rank].program != job_.ranks[image_of(rank)].program) return std::nullopt;
    return kept(spanning);
  }

 private:
  std::uint32_t period_of(Rank rank) const { return job_.ranks[rank].dp_index / period_; }
  /// Returns the rank with the same place in the first period.
  Rank image_of(Rank rank) const { return rank - period_of(rank) * period_ * stride_; }

  bool spans_periods(std::uint32_t id) const {
    const Group& group = job_.groups[id];
    std::size_t in_first = 0;
    for (const Rank rank : group.ranks) {
      if (job_.ranks[image_of(rank)].at(group.channel) != id) return false;
      in_first += period_of(rank) == 0 ? 1 : 0;
    }
    return in_first * periods_ == group.ranks.size() &&
           gpus_in_each_node(group.ranks, node_gpus_) > 0;
  }

  std::optional<JobSlice> kept(ChannelSet spanning) const {
    JobSlice slice{.job = {}, .scale = {spanning, periods_}};
    slice.job.steps_overlap = job_.steps_overlap;
    std::vector<Rank> number(job_.ranks.size(), kNone);
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank) {
      if (period_of(rank) >= GroupScale::kKept) continue;
      number[rank] = static_cast<Rank>(slice.job.ranks.size());
      slice.job.ranks.push_back(job_.ranks[rank]);
    }
    for (const Group& group : job_.groups) {
      std::vector<Rank> members;
      for (const Rank rank : group.ranks)
        if (number[rank] != kNone) members.push_back(number[rank]);
      for (const Rank member : members)
        slice.job.ranks[member].at(group.channel) =
            static_cast<std::uint32_t>(slice.job.groups.size());
      if (!members.empty()) slice.job.groups.push_back({group.channel, std::move(members)});
    }
    for (RankPlace& place : slice.job.ranks) {
      const std::vector<ChannelRow>& rows = job_.programs[place.program].channels;
      for (std::size_t c = 0; c < rows.size(); ++c) {
        Rank& peer = place.channels[c];
        if (rows[c].kind == ChannelKind::kGroup || peer == kNone) continue;
        if (job_.ranks[peer].dp_index != place.dp_index) return std::nullopt;
        peer = number[peer];
      }
    }
    return slice;
  }

  const Job& job_;
  std::size_t node_gpus_;
  Rank stride_;
  std::uint32_t period_, periods_;
};

}  // namespace

bool is_non_blocking(const Topology& topology) {
  // With fewer NICs in a leaf, PAT's rounds could saturate its uplinks.
  constexpr std::int64_t kLeastNicsPerLeaf = 8;
  const FabricSpec& fabric = topology.fabric;
  const Node& node = topology.node;
  if (!topology.node_groups.empty() || !topology.data_centers.empty() || !fabric.faults.empty() ||
      topology.ranks_per_gpu > 1 || node.intra > IntraNode::kPcie || node.nics == 0)
    return false;
  if (fabric.kind == FabricKind::kSingleSwitch) return true;
  return (fabric.kind == FabricKind::kRailOptimized || fabric.kind == FabricKind::kFatTree) &&
         !fabric.hashed && fabric.oversubscription <= 1 && fabric.spine_oversubscription <= 1 &&
         fabric.uplink_efficiency == 1 &&
         LeafMap(fabric, node.installed_nics()).nics_per_leaf() >= kLeastNicsPerLeaf;
}

std::size_t gpus_in_each_node(std::span<const Rank> gpus, std::size_t node_gpus) {
  std::size_t count = 1;
  while (count < gpus.size() && gpus[count] / node_gpus == gpus.front() / node_gpus) ++count;
  if (gpus.size() % count != 0) return 0;
  for (std::size_t i = count; i < gpus.size(); ++i) {
    const bool begins_node = i % count == 0;
    if (gpus[i] % node_gpus != gpus[i - count] % node_gpus || gpus[i] < gpus[i - 1] ||
        (gpus[i] / node_gpus != gpus[i - 1] / node_gpus) != begins_node)
      return 0;
  }
  return count;
}

std::optional<JobSlice> slice_of(const Job& job, std::size_t node_gpus) {
  const auto stride =
      static_cast<Rank>(std::ranges::find(job.ranks, 1U, &RankPlace::dp_index) - job.ranks.begin());
  const std::uint32_t replicas = job.ranks.back().dp_index + 1;
  for (Rank rank = 0; rank < job.ranks.size(); ++rank)
    if (job.ranks[rank].dp_index != rank / stride % replicas) return std::nullopt;
  for (std::uint32_t period = 1; 2 * GroupScale::kKept * period <= replicas; ++period) {
    if (replicas % period != 0 || std::size_t{period} * stride % node_gpus != 0) continue;
    std::optional<JobSlice> slice = Slicer(job, node_gpus, stride, period, replicas / period).run();
    if (!slice) continue;
    for (std::size_t c = 0; c < kMaxChannels; ++c)
      if (const auto channel = static_cast<Channel>(c);
          contains(slice->scale.channels, channel) && has_exchange(job, channel))
        return std::nullopt;
    return slice;
  }
  return std::nullopt;
}

Fabric fabric_of_slice(Topology topology, const JobSlice& slice) {
  topology.fabric = {.kind = FabricKind::kSingleSwitch};
  topology.place_of_node.clear();
  return {topology, std::ssize(slice.job.ranks)};
}

Simulation scaled_up(Simulation simulation, const JobSlice& slice) {
  for (RankReport& rank : simulation.ranks) rank.count = slice.scale.whole(rank.count);
  for (LinkUse& link : simulation.links) link.alike = slice.scale.whole(link.alike);
  return simulation;
}

}  // namespace stepcast
