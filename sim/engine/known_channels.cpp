#include "sim/engine/known_channels.h"

#include <algorithm>

namespace stepcast {
namespace {

/// Some 400 MB. Beyond it all is forgotten: the search goes on, more slowly.
constexpr std::size_t kMostNumbers = 100'000'000;

std::size_t size_of(const JobChannels& channels) {
  return channels.of_rank.size() * kMaxChannels + 2 * channels.graph.members.size() +
         4 * channels.graph.uses.size() + 6 * channels.graph.link_colour.size();
}

}  // namespace

KnownChannels::Key KnownChannels::key_of(const Job& job, const std::vector<ProgramIndex>& programs,
                                         const JobOps& ops) {
  Key key = {channels_with(CollectiveKind::kSendRecv, job, ops),
             channels_with(CollectiveKind::kAllToAll, job, ops)};
  std::vector<std::vector<std::size_t>> messages;  // channels that each program uses for them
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
  // Servers have rates of their own.
  if (std::ranges::any_of(job.groups, [](const Group& group) { return group.servers.are_used(); }))
    return std::make_shared<const JobChannels>(find_channels(job, programs, ops, fabric, options));
  Key key = key_of(job, programs, ops);
  if (const auto found = known_.find(key); found != known_.end()) return found->second;
  auto channels =
      std::make_shared<const JobChannels>(find_channels(job, programs, ops, fabric, options));
  size_ += key.size() + size_of(*channels);
  if (size_ > kMostNumbers) {
    known_.clear();
    size_ = key.size() + size_of(*channels);
  }
  return known_.emplace(std::move(key), std::move(channels)).first->second;
}

}  // namespace stepcast
