#include "sim/engine/tiles.h"

#include <algorithm>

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
            (collective->kind == CollectiveKind::kAllToAll ||
             collective->kind == CollectiveKind::kSendRecv))
          return true;
  return false;
}

class Tiler {
 public:
  /// `stride` is the distance between the ranks of consecutive replicas.
  Tiler(const Job& job, std::size_t node_gpus, Rank stride, std::uint32_t tile, std::uint32_t tiles)
      : job_(job), node_gpus_(node_gpus), stride_(stride), tile_(tile), tiles_(tiles) {}

  std::optional<TiledJob> run() const {
    ChannelSet inner = kNoChannels, spanning = kNoChannels;
    for (std::uint32_t id = 0; id < job_.groups.size(); ++id) {
      const Group& group = job_.groups[id];
      const bool is_inner = std::ranges::all_of(
          group.ranks, [&](Rank rank) { return tile_of(rank) == tile_of(group.ranks.front()); });
      if (group.servers.are_used() || (!is_inner && !spans_tiles(id))) return std::nullopt;
      (is_inner ? inner : spanning) |= set_of(group.channel);
    }
    if ((inner & spanning) != kNoChannels) return std::nullopt;
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank)
      if (job_.ranks[rank].program != job_.ranks[image_of(rank)].program) return std::nullopt;
    return kept(spanning);
  }

 private:
  std::uint32_t tile_of(Rank rank) const { return job_.ranks[rank].dp_index / tile_; }
  /// Returns the rank with the same place in the first tile.
  Rank image_of(Rank rank) const { return rank - tile_of(rank) * tile_ * stride_; }

  bool spans_tiles(std::uint32_t id) const {
    const Group& group = job_.groups[id];
    std::size_t in_first = 0;
    for (const Rank rank : group.ranks) {
      if (job_.ranks[image_of(rank)].at(group.channel) != id) return false;
      in_first += tile_of(rank) == 0 ? 1 : 0;
    }
    return in_first * tiles_ == group.ranks.size() &&
           gpus_in_each_node(group.ranks, node_gpus_) > 0;
  }

  std::optional<TiledJob> kept(ChannelSet spanning) const {
    TiledJob tiled{.job = {}, .scale = {spanning, tiles_}};
    tiled.job.steps_overlap = job_.steps_overlap;
    std::vector<Rank> number(job_.ranks.size(), kNone);
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank) {
      if (tile_of(rank) >= GroupScale::kKept) continue;
      number[rank] = static_cast<Rank>(tiled.job.ranks.size());
      tiled.job.ranks.push_back(job_.ranks[rank]);
    }
    for (const Group& group : job_.groups) {
      std::vector<Rank> members;
      for (const Rank rank : group.ranks)
        if (number[rank] != kNone) members.push_back(number[rank]);
      for (const Rank member : members)
        tiled.job.ranks[member].at(group.channel) =
            static_cast<std::uint32_t>(tiled.job.groups.size());
      if (!members.empty()) tiled.job.groups.push_back({group.channel, std::move(members)});
    }
    for (RankPlace& place : tiled.job.ranks) {
      const std::vector<ChannelRow>& rows = job_.programs[place.program].channels;
      for (std::size_t c = 0; c < rows.size(); ++c) {
        Rank& peer = place.channels[c];
        if (rows[c].kind == ChannelKind::kGroup || peer == kNone) continue;
        if (job_.ranks[peer].dp_index != place.dp_index) return std::nullopt;
        peer = number[peer];
      }
    }
    return tiled;
  }

  const Job& job_;
  std::size_t node_gpus_;
  Rank stride_;
  std::uint32_t tile_, tiles_;
};

}  // namespace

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

std::optional<TiledJob> two_tiles_of(const Job& job, std::size_t node_gpus) {
  const auto stride =
      static_cast<Rank>(std::ranges::find(job.ranks, 1U, &RankPlace::dp_index) - job.ranks.begin());
  const std::uint32_t replicas = job.ranks.back().dp_index + 1;
  for (Rank rank = 0; rank < job.ranks.size(); ++rank)
    if (job.ranks[rank].dp_index != rank / stride % replicas) return std::nullopt;
  for (std::uint32_t tile = 1; 2 * GroupScale::kKept * tile <= replicas; ++tile) {
    if (replicas % tile != 0 || std::size_t{tile} * stride % node_gpus != 0) continue;
    std::optional<TiledJob> tiled = Tiler(job, node_gpus, stride, tile, replicas / tile).run();
    if (!tiled) continue;
    for (std::size_t c = 0; c < kMaxChannels; ++c)
      if (const auto channel = static_cast<Channel>(c);
          contains(tiled->scale.channels, channel) && has_exchange(job, channel))
        return std::nullopt;
    return tiled;
  }
  return std::nullopt;
}

Fabric fabric_of_tiles(Topology topology, const TiledJob& tiled) {
  // A fat tree keeps its kind, on which the timing of an all-to-all depends.
  const bool is_fat_tree = topology.fabric.kind == FabricKind::kFatTree;
  topology.fabric = {.kind = is_fat_tree ? FabricKind::kFatTree : FabricKind::kSingleSwitch,
                     .nodes_per_leaf = std::ssize(tiled.job.ranks) / topology.node.gpus};
  return {topology, std::ssize(tiled.job.ranks)};
}

Simulation scaled_up(Simulation simulation, const TiledJob& tiled) {
  for (RankReport& rank : simulation.ranks) rank.count = tiled.scale.scaled(rank.count);
  for (LinkUse& link : simulation.links) link.alike = tiled.scale.scaled(link.alike);
  return simulation;
}

}  // namespace stepcast
