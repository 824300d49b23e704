#include "sim/engine/channels.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "sim/base/error.h"
#include "sim/engine/contention.h"
#include "sim/engine/hashing/populations.h"
#include "sim/engine/link_use.h"
#include "sim/program/channels.h"

namespace stepcast {
namespace {

/// Order-dependent hash of numbers: a colour for the fold.
class Hash {
 public:
  Hash& operator<<(std::uint64_t value) {
    hash_ = (hash_ ^ value) * 0x9e3779b97f4a7c15ULL;
    hash_ ^= hash_ >> 29;
    return *this;
  }
  Hash& operator<<(double value) { return *this << std::bit_cast<std::uint64_t>(value); }
  std::uint64_t value() const { return hash_; }

 private:
  std::uint64_t hash_ = 0x243f6a8885a308d3ULL;
};

/// Everything that plans are made of, besides the links.
std::uint64_t colour_of(Channel channel, const GroupGeometry& geometry) {
  Hash hash;
  hash << static_cast<std::uint64_t>(channel) << static_cast<std::uint64_t>(geometry.num_ranks())
       << static_cast<std::uint64_t>(geometry.num_nodes())
       << static_cast<std::uint64_t>(geometry.ranks_per_node())
       << static_cast<std::uint64_t>(geometry.num_channels()) << geometry.intra_bandwidth()
       << geometry.inter_bandwidth() << geometry.tree_intra_bandwidth()
       << geometry.tree_inter_bandwidth()
       << static_cast<std::uint64_t>(geometry.halves_per_tree_unit())
       << static_cast<std::uint64_t>(geometry.all_to_all_peers_at_once())
       << geometry.all_to_all_intra_bandwidth() << geometry.all_to_all_inter_bandwidth()
       << geometry.ring_latency().value() << geometry.tree_latency().value()
       << geometry.pair_latency().value() << geometry.longest_ring_hop().value()
       << geometry.longest_tree_hop().value() << geometry.mean_pair_latency().value()
       << geometry.pat_slowdown() << std::uint64_t{geometry.enables_ll128()}
       << std::uint64_t{geometry.has_switch()} << geometry.rail_bandwidth();
  for (const ScheduleLoads& loads : geometry.schedules())
    for (const ScheduleStep& step : loads.steps)
      hash << step.intra << step.inter << step.latency.value() << loads.flight.value();
  if (const auto& servers = geometry.servers())
    hash << servers->intra << servers->inter << servers->latency.value() << servers->taken.value();
  if (const auto& shift = geometry.shift())
    hash << std::uint64_t{shift->slowest.same_node() ? 1u : 2u} << shift->slowest.bandwidth()
         << shift->slowest.latency().value();
  return hash.value();
}

class ChannelFinder {
 public:
  ChannelFinder(const Job& job, const std::vector<ProgramIndex>& programs, const Fabric& fabric,
                ChannelSet all_to_all, ChannelSet shifts, FabricCache& cache)
      : job_(job),
        programs_(programs),
        fabric_(fabric),
        all_to_all_(all_to_all),
        shifts_(shifts),
        cache_(cache) {
    cache_.ample.reset();
    result_.geometry.reserve(job.groups.size());
    result_.of_rank.resize(job.ranks.size());
    for (ChannelsOfRank& channels : result_.of_rank) channels.fill(kNone);
  }

  JobChannels run() {
    for (std::uint32_t group = 0; group < job_.groups.size(); ++group) add_group(group);
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank) {
      const std::vector<ChannelRow>& rows = job_.programs[job_.ranks[rank].program].channels;
      for (std::size_t c = 0; c < rows.size(); ++c)
        if (rows[c].kind != ChannelKind::kGroup && uses(rank, static_cast<Channel>(c)))
          add_messages(rank, static_cast<Channel>(c), rows[c]);
    }
    result_.ample = cache_.ample.result();
    return std::move(result_);
  }

 private:
  bool uses(Rank rank, Channel channel) const {
    return programs_[job_.ranks[rank].program].uses(channel) > 0;
  }

  void add_group(std::uint32_t id) {
    const Group& group = job_.groups[id];
    if (group.ranks.empty() || !uses(group.ranks.front(), group.channel)) return;
    if (group.servers.waits) return add_members(id, group.ranks);
    // Each has to do with the servers alone.
    for (const Rank& rank : group.ranks) add_members(id, {&rank, 1});
  }

  GroupGeometry geometry_of(Channel channel, std::span<const Rank> ranks) const {
    if (!result_.channels.empty() && job_.groups[result_.channels.back().group].channel == channel)
      if (auto moved = result_.geometry.back()->moved_to(fabric_, ranks)) return std::move(*moved);
    return {fabric_, ranks, contains(all_to_all_, channel), cache_.ways};
  }

  std::shared_ptr<const GroupGeometry> cached_geometry(const Group& group,
                                                       std::span<const Rank> ranks) {
    const bool shifts = contains(shifts_, group.channel);
    std::vector<Rank> key(ranks.begin(), ranks.end());
    key.push_back((shifts ? 1u : 0u) | (contains(all_to_all_, group.channel) ? 2u : 0u));
    std::shared_ptr<const GroupGeometry>& known = cache_.groups[std::move(key)];
    if (known && !group.servers.are_used()) return known;
    auto geometry = std::make_shared<GroupGeometry>(geometry_of(group.channel, ranks));
    if (shifts) geometry->find_shift(fabric_, ranks);
    if (contains(cache_.scale.channels, group.channel))
      geometry->represent(fabric_, cache_.scale.scaled(geometry->num_nodes()));
    if (!group.servers.are_used()) return known = std::move(geometry);
    geometry->find_servers(fabric_, group.servers);
    return geometry;
  }

  void add_members(std::uint32_t id, std::span<const Rank> ranks) {
    const Group& group = job_.groups[id];
    const GroupGeometry& geometry = *result_.geometry.emplace_back(cached_geometry(group, ranks));
    for (Rank rank : ranks) add_member(rank, group.channel);
    add_uses(geometry);
    close({.group = id, .from = kNone, .to = kNone}, colour_of(group.channel, geometry));
  }

  /// Of the two sides of a way the one whose row comes first in the table lists it.
  void add_messages(Rank rank, Channel channel, const ChannelRow& row) {
    if (row.meets < channel) return;
    const Rank other = job_.ranks[rank].at(channel);
    STEPCAST_CHECK(other < job_.ranks.size(),
                   "a program sends or receives, but its rank has nobody at the other end");
    const bool sends = row.kind == ChannelKind::kSend;
    const Rank from = sends ? rank : other, to = sends ? other : rank;
    add_member(from, sends ? channel : row.meets);
    add_member(to, sends ? row.meets : channel);
    path_.clear();
    fabric_.route(from, to, path_);
    if (fabric_.fewer_detours() == nullptr) {
      for (LinkId link : path_) result_.graph.uses.push_back({link, 1});
    } else {
      const PairGeometry pair(fabric_, from, to);
      cache_.ample.check(pair.links());
      for (const LinkWeight& use : pair.links())
        result_.graph.uses.push_back({use.link, use.weight});
    }
    // Inside a node and between nodes messages have other latencies.
    const bool same_node = fabric_.node_of(from) == fabric_.node_of(to);
    close({.group = kNone, .from = from, .to = to},
          (Hash() << std::uint64_t{same_node ? 101u : 102u} << fabric_.latency_of(path_).value())
              .value());
  }

  void add_member(Rank rank, Channel channel) {
    result_.of_rank[rank][static_cast<std::size_t>(channel)] =
        static_cast<std::uint32_t>(result_.channels.size());
    result_.graph.members.push_back({rank, static_cast<std::uint32_t>(channel)});
  }

  /// Every link that some algorithm uses, once, labelled by the weights it has in each of them.
  void add_uses(const GroupGeometry& geometry) {
    std::vector<const LinkWeights*> lists{&geometry.ring_links(), &geometry.tree_links(),
                                          &geometry.nvls_links(), &geometry.all_to_all_links()};
    for (const ScheduleLoads& loads : geometry.schedules()) lists.push_back(&loads.links);
    if (geometry.shift()) lists.push_back(&geometry.shift()->links);
    if (geometry.servers()) lists.push_back(&geometry.servers()->links);
    // Those of trees are made alike, and say more than comes out of the network cards.
    for (const LinkWeights* list : lists)
      if (list != &geometry.tree_links() && list != &geometry.nvls_links())
        cache_.ample.check(*list);
    // A label is the sum of a hash for each list that has the link.
    std::vector<FoldGraph::Use>& uses = result_.graph.uses;
    const std::size_t first = uses.size();
    for (std::uint64_t list = 0; list < lists.size(); ++list)
      for (const LinkWeight& load : *lists[list]) {
        if (use_end_[load.link] <= first) {
          uses.emplace_back().link = load.link;
          use_end_[load.link] = uses.size();
        }
        uses[use_end_[load.link] - 1].label +=
            (Hash() << list << std::uint64_t{load.weight} << list).value();
      }
  }

  void close(const JobChannel& channel, std::uint64_t colour) {
    result_.channels.push_back(channel);
    result_.graph.channel_colour.push_back(colour);
    result_.graph.member_begin.push_back(static_cast<std::uint32_t>(result_.graph.members.size()));
    result_.graph.use_begin.push_back(static_cast<std::uint32_t>(result_.graph.uses.size()));
  }

  const Job& job_;
  const std::vector<ProgramIndex>& programs_;
  const Fabric& fabric_;
  ChannelSet all_to_all_;
  ChannelSet shifts_;  // whose members send to the next one
  FabricCache& cache_;
  JobChannels result_;
  std::vector<LinkId> path_;
  // By link: one more than the index of its latest use by a group.
  std::vector<std::size_t> use_end_ = std::vector<std::size_t>(fabric_.links().size());
};

std::uint64_t colour_of(std::uint64_t channel_colour, const Collisions& collisions) {
  Hash hash;
  hash << channel_colour;
  for (const Collisions::OfPattern& pattern : collisions.patterns)
    for (std::size_t outcome = 0; outcome < pattern.alone.size(); ++outcome)
      hash << pattern.alone[outcome] << pattern.together[outcome];
  return hash.value();
}

std::uint64_t colour_of(const Link& link) {
  return (Hash() << std::uint64_t{is_inter_node(link.kind)} << link.capacity.value()).value();
}

std::uint64_t colour_of(Rank rank, const RankPlace& place, const SimulateOptions& options) {
  Hash hash;
  hash << std::uint64_t{place.program} << (options.slowdown.empty() ? 1.0 : options.slowdown[rank]);
  if (!options.start.empty()) hash << options.start[rank].value();
  const bool apart = options.folding == Folding::kOff || options.fidelity == Fidelity::kMessage;
  if (apart) hash << std::uint64_t{rank} + 1;
  if (options.folding == Folding::kKeepReplicas) hash << std::uint64_t{place.dp_index} + 1;
  return hash.value();
}

}  // namespace

ChannelSet channels_with(CollectiveKind kind, const Job& job, const JobOps& ops) {
  ChannelSet channels = kNoChannels;
  for (std::uint32_t program = 0; program < job.programs.size(); ++program)
    for (std::size_t c = 0; c < job.programs[program].channels.size(); ++c)
      for (const std::uint32_t id : ops.transfers_of(program, static_cast<Channel>(c)))
        if (!ops.transfers()[id].message && ops.transfers()[id].kind == kind)
          channels |= set_of(static_cast<Channel>(c));
  return channels;
}

JobChannels find_channels(const Job& job, const std::vector<ProgramIndex>& programs,
                          const JobOps& ops, const Fabric& fabric, const SimulateOptions& options,
                          FabricCache* cache) {
  std::optional<FabricCache> own;
  if (!cache) cache = &own.emplace(FabricCache{AmpleLinks(fabric)});
  if (std::exchange(cache->ways, options.ways) != options.ways) cache->groups.clear();
  JobChannels result =
      ChannelFinder(job, programs, fabric, channels_with(CollectiveKind::kAllToAll, job, ops),
                    channels_with(CollectiveKind::kSendRecv, job, ops), *cache)
          .run();
  result.collisions = find_collisions(job, result, fabric);
  for (std::size_t id = 0; id < result.collisions.size(); ++id)
    result.graph.channel_colour[id] =
        colour_of(result.graph.channel_colour[id], result.collisions[id]);
  for (Rank rank = 0; rank < job.ranks.size(); ++rank)
    result.graph.rank_colour.push_back(colour_of(rank, job.ranks[rank], options));
  for (const Link& link : fabric.links()) result.graph.link_colour.push_back(colour_of(link));
  result.alike = fold(result.graph);
  const bool any_ample = std::ranges::find(result.ample, true) != result.ample.end();
  result.timed = any_ample ? fold(result.graph, result.ample) : result.alike;
  return result;
}

FoldedChannels::FoldedChannels(const JobChannels& channels, const Job& job,
                               const std::vector<ProgramIndex>& programs,
                               const std::vector<std::uint32_t>& first_alike, const Fabric& fabric,
                               bool allow_closed_form)
    : channels_(channels) {
  for (std::uint32_t id = 0; id < quotient().channels.count(); ++id) {
    ChannelClass& entry = classes_.emplace_back();
    entry.channel = quotient().channels.representative[id];
    const JobChannel& channel = channels.channels[entry.channel];
    auto& pair = pairs_.emplace_back();
    if (!channel.is_group()) pair.emplace(fabric, channel.from, channel.to);
  }
  if (allow_closed_form) find_closed_forms(job, programs, first_alike);
  find_participants(job, programs);
  find_paths();
}

void FoldedChannels::find_closed_forms(const Job& job, const std::vector<ProgramIndex>& programs,
                                       const std::vector<std::uint32_t>& first_alike) {
  const std::vector<bool> uncontended =
      find_uncontended(channels_.graph, quotient(), job, channels_.of_rank,
                       exclusive_channels(job, programs, first_alike));
  for (std::uint32_t id = 0; id < classes_.size(); ++id) classes_[id].closed_form = uncontended[id];
}

void FoldedChannels::find_participants(const Job& job, const std::vector<ProgramIndex>& programs) {
  class_at_.resize(quotient().ranks.count());
  for (std::uint32_t rank_class = 0; rank_class < class_at_.size(); ++rank_class) {
    const Rank rank = quotient().ranks.representative[rank_class];
    class_at_[rank_class].fill(kNone);
    for (std::size_t port = 0; port < job.programs[job.ranks[rank].program].channels.size();
         ++port) {
      const std::uint32_t channel = channels_.of_rank[rank][port];
      if (channel == kNone) continue;
      class_at_[rank_class][port] = quotient().channels.of[channel];
      ChannelClass& entry = classes_[quotient().channels.of[channel]];
      entry.participants.push_back({rank_class, static_cast<Channel>(port)});
      entry.eager = row_of(job.programs[job.ranks[rank].program], static_cast<Channel>(port)).eager;
      entry.uses =
          std::max(entry.uses, programs[job.ranks[rank].program].uses(static_cast<Channel>(port)));
    }
  }
}

const std::vector<std::uint32_t>& FoldedChannels::path(std::uint32_t channel_class,
                                                       CollectiveKind kind,
                                                       Algorithm algorithm) const {
  if (kind == CollectiveKind::kSendRecv) return shift_paths_[channel_class];
  if (kind == CollectiveKind::kAllReduce && !server_paths_[channel_class].empty())
    return server_paths_[channel_class];
  if (algorithm == Algorithm::kPat) algorithm = Algorithm::kRing;  // They have the same loads.
  if (!is_scheduled(algorithm)) return paths_[channel_class][static_cast<std::size_t>(algorithm)];
  static const std::vector<std::uint32_t> kClosedForm;
  if (classes_[channel_class].closed_form) return kClosedForm;
  const GroupGeometry& geometry = *channels_.geometry[classes_[channel_class].channel];
  const std::ptrdiff_t index = geometry.schedule(kind, algorithm) - geometry.schedules().data();
  return schedule_paths_[channel_class][static_cast<std::size_t>(index)];
}

void FoldedChannels::find_paths() {
  paths_.resize(classes_.size());
  schedule_paths_.resize(classes_.size());
  shift_paths_.resize(classes_.size());
  server_paths_.resize(classes_.size());
  LinkFolder folder(quotient().links, channels_.ample);
  for (std::uint32_t id = 0; id < classes_.size(); ++id) {
    if (classes_[id].closed_form) continue;
    const std::uint32_t members = quotient().channels.size[id];
    if (pairs_[id]) {
      paths_[id][static_cast<int>(Algorithm::kPairwise)] =
          folder.fold(pairs_[id]->links(), members);
      continue;
    }
    const GroupGeometry& geometry = *channels_.geometry[classes_[id].channel];
    for (const Algorithm algorithm : kAllAlgorithms)
      if (!is_scheduled(algorithm) && algorithm != Algorithm::kPat)
        paths_[id][static_cast<std::size_t>(algorithm)] =
            folder.fold(geometry.links_of(algorithm), members);
    if (geometry.shift()) shift_paths_[id] = folder.fold(geometry.shift()->links, members);
    if (geometry.servers()) server_paths_[id] = folder.fold(geometry.servers()->links, members);
    for (const ScheduleLoads& loads : geometry.schedules())
      schedule_paths_[id].push_back(folder.fold(loads.links, members));
  }
}

}  // namespace stepcast
