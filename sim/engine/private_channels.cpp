#include "sim/engine/private_channels.h"

#include <algorithm>
#include <ranges>

namespace stepcast {

std::uint32_t PrivateChannels::program_of(std::uint32_t rank_class) const {
  return job_.job.ranks[job_.folded.quotient().ranks.representative[rank_class]].program;
}

const std::vector<std::uint32_t>& PrivateChannels::transfers_of(std::uint32_t channel_class) const {
  const auto& [rank_class, port] = job_.folded.classes()[channel_class].participants.front();
  return job_.ops.transfers_of(program_of(rank_class), port);
}

void PrivateChannels::find_links() {
  links_.resize(job_.folded.classes().size());
  users_.resize(capacities_.size());
  for (std::uint32_t id = 0; id < links_.size(); ++id)
    for (const std::uint32_t transfer : transfers_of(id))
      for (const std::uint32_t link : plans_.at(id, transfer).path) {
        if (!users_[link].empty() && users_[link].back() == id) continue;
        users_[link].push_back(id);
        links_[id].push_back(link);
      }
}

/// Returns nothing if a rival can begin without the rank class.
std::optional<ChannelSet> PrivateChannels::rivals_of(std::uint32_t channel_class,
                                                     std::uint32_t rank_class) {
  if (links_.empty()) find_links();
  ChannelSet rivals = kNoChannels;
  for (const std::uint32_t link : links_[channel_class])
    for (const std::uint32_t rival : users_[link]) {
      ChannelSet ports = kNoChannels;
      for (const ChannelClass::Participant& member : job_.folded.classes()[rival].participants)
        if (member.rank_class == rank_class) ports |= set_of(member.port);
      if (ports == kNoChannels) return std::nullopt;
      rivals |= ports;
    }
  return rivals;
}

/// Returns the seconds of a transfer without rivals. They exceed ClassPlan::uncontended if the
/// members of the channel's class share links.
double PrivateChannels::time_alone(const ClassPlan& plan) const {
  if (plan.path.empty()) return plan.uncontended;
  double seconds_per_byte = plan.rate_bound > 0 ? 1 / plan.rate_bound : 0;
  for (const auto& uses : plan.path | std::views::chunk_by(std::equal_to()))
    seconds_per_byte =
        std::max(seconds_per_byte, static_cast<double>(uses.size()) / capacities_[uses.front()]);
  return plan.latency + plan.bytes * seconds_per_byte;
}

std::vector<PrivateChannel> PrivateChannels::of(std::uint32_t rank_class,
                                                const RankTiming& timing) {
  const std::vector<ChannelRow>& rows = job_.job.programs[program_of(rank_class)].channels;
  std::vector<PrivateChannel> found;
  // An eager message begins without its receiver.
  if (std::ranges::any_of(rows, &ChannelRow::eager)) return found;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const auto channel = static_cast<Channel>(i);
    const std::uint32_t id = job_.folded.at(rank_class, channel);
    if (id == kNone || timing.is_local(channel) ||
        job_.folded.classes()[id].participants.size() > 1)
      continue;
    const std::optional<ChannelSet> rivals = rivals_of(id, rank_class);
    if (!rivals) continue;
    PrivateChannel& own = found.emplace_back(channel, *rivals);
    own.times.resize(job_.ops.transfers().size());
    for (const std::uint32_t transfer : transfers_of(id))
      own.times[transfer] = time_alone(plans_.at(id, transfer));
  }
  return found;
}

}  // namespace stepcast
