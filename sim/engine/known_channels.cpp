#include "sim/engine/known_channels.h"

#include <algorithm>
#include <list>

namespace stepcast {
namespace {

/// The size at which a cache is cleared, and that of all earlier fabrics' caches together.
constexpr Bytes kLimit(100 << 20);

Bytes size_of(const std::vector<std::uint32_t>& key, const JobChannels& channels) {
  const std::size_t numbers = key.size() + channels.of_rank.size() * kMaxChannels +
                              2 * channels.graph.members.size() + 4 * channels.graph.uses.size() +
                              6 * channels.graph.link_colour.size();
  return Bytes(static_cast<std::int64_t>(numbers * sizeof(std::uint32_t)));
}

/// Returns whether the job's communicators and connections (channels) can be cached. The cache key
/// does not encode parameter servers, or options that distinguish ranks, such as per-rank
/// slowdowns. Jobs that use either are therefore not cached.
bool has_key(const Job& job, const SimulateOptions& options) {
  return options.fidelity == Fidelity::kFluid && options.folding == Folding::kFull &&
         options.slowdown.empty() && options.start.empty() &&
         std::ranges::none_of(job.groups,
                              [](const Group& group) { return group.servers.are_used(); });
}

}  // namespace

std::shared_ptr<KnownChannels> KnownChannels::of(const Topology& topology, std::int64_t num_gpus) {
  constexpr std::size_t kMostFabrics = 4;
  struct Entry {
    Topology topology;
    std::shared_ptr<KnownChannels> known;
  };
  // The list is leaked on purpose, because destroying it would delay the exit of the process.
  static auto& latest = *new std::list<Entry>;
  const auto found = std::ranges::find_if(latest, [&](const Entry& entry) {
    return entry.known->fabric_.num_gpus() == num_gpus && entry.topology == topology;
  });
  if (found != latest.end())
    latest.splice(latest.begin(), latest, found);
  else
    latest.emplace_front(topology, std::make_shared<KnownChannels>(Fabric(topology, num_gpus)));
  Bytes size{};
  auto end = std::next(latest.begin());
  for (std::size_t kept = 1; end != latest.end() && kept < kMostFabrics; ++end, ++kept)
    if ((size += end->known->size_) > kLimit) break;
  latest.erase(end, latest.end());
  return latest.front().known;
}

KnownChannels::Key KnownChannels::key_of(const Job& job, const std::vector<ProgramIndex>& programs,
                                         const JobOps& ops, const SimulateOptions& options) {
  Key key = {channels_with(CollectiveKind::kSendRecv, job, ops),
             channels_with(CollectiveKind::kAllToAll, job, ops),
             static_cast<std::uint32_t>(options.ways.size()),
             static_cast<std::uint32_t>(job.programs.size()),
             static_cast<std::uint32_t>(job.groups.size())};
  for (const ScheduledWay& way : options.ways)
    key.push_back(static_cast<std::uint32_t>(way.kind) << 8 |
                  static_cast<std::uint32_t>(way.algorithm));
  std::vector<std::vector<std::size_t>> messages;  // each program's point-to-point channels
  for (std::size_t id = 0; id < job.programs.size(); ++id) {
    std::vector<std::size_t>& used = messages.emplace_back();
    const std::vector<ChannelRow>& rows = job.programs[id].channels;
    key.push_back(static_cast<std::uint32_t>(rows.size()));
    for (std::size_t c = 0; c < rows.size(); ++c) {
      const bool uses = programs[id].uses(static_cast<Channel>(c)) > 0;
      key.push_back((uses ? 1u << 16 : 0u) | static_cast<std::uint32_t>(rows[c].kind) << 8 |
                    static_cast<std::uint32_t>(rows[c].meets));
      if (uses && rows[c].kind != ChannelKind::kGroup) used.push_back(c);
    }
  }
  for (const Group& group : job.groups) {
    key.push_back(static_cast<std::uint32_t>(group.channel));
    key.push_back(static_cast<std::uint32_t>(group.ranks.size()));
    key.insert(key.end(), group.ranks.begin(), group.ranks.end());
  }
  for (const RankPlace& place : job.ranks) {
    key.push_back(place.program);
    for (const std::size_t channel : messages[place.program])
      key.push_back(place.channels[channel]);
  }
  return key;
}

std::shared_ptr<const JobChannels> KnownChannels::find(const Job& job,
                                                       const std::vector<ProgramIndex>& programs,
                                                       const JobOps& ops, const Fabric& fabric,
                                                       const SimulateOptions& options) {
  const auto find_anew = [&](FabricCache* cache) {
    return std::make_shared<const JobChannels>(
        find_channels(job, programs, ops, fabric, options, cache));
  };
  if (&fabric != &fabric_ || !has_key(job, options)) return find_anew(nullptr);
  Key key = key_of(job, programs, ops, options);
  if (const auto found = known_.find(key); found != known_.end()) return found->second;
  if (!cache_) cache_.emplace(FabricCache{.ample = AmpleLinks(fabric_), .scale = scale_});
  auto channels = find_anew(&*cache_);
  size_ += size_of(key, *channels);
  if (size_ > kLimit) {
    known_.clear();
    cache_->groups.clear();
    size_ = size_of(key, *channels);
  }
  return known_.emplace(std::move(key), std::move(channels)).first->second;
}

}  // namespace stepcast
