#include "sim/capture/recorded_channels.h"

#include <algorithm>

#include "sim/base/error.h"
#include "sim/program/report_lines.h"

namespace stepcast {
namespace {

/// The maximum number of communication channels in a captured script. Each channel needs its own
/// stream, and the limit is below kMaxStreams to leave streams for compute, CPU waits and a few
/// side streams.
constexpr std::size_t kMaxRecordedChannels = 24;

constexpr std::string_view kLinesOfRoles[] = {
    kDataParallelLine, "tensor-parallel communication", "expert-parallel communication",
    "context-parallel communication", "collectives between stages"};
constexpr std::string_view kKeysOfRoles[] = {"data", "tensor", "experts", "context", "model"};

[[noreturn]] void reject_pattern(const Record& record, const std::string& what) {
  throw Error(ErrorKind::kUnsupported,
              {{.file = record.file,
                .message = what + " cannot be repeated over all " +
                           std::to_string(record.ranks[0].header.ranks) +
                           " ranks; only jobs whose ranks form a regular grid are supported"}});
}

}  // namespace

RecordedChannels::RecordedChannels(const Record& record) : record_(record) {
  for (const RankRecord& rank : record.ranks) {
    std::map<Use, Channel> channels;
    for (const StepEntry& entry : rank.step) {
      const auto* const transfer = std::get_if<RecordedTransfer>(&entry);
      if (!transfer) continue;
      const bool is_group = transfer->way == ChannelKind::kGroup;
      const Use use{transfer->way, is_group ? transfer->group : transfer->peer};
      if (!channels.contains(use))
        channels.emplace(
            use, is_group ? group_channel(rank.groups[transfer->group], channels)
                          : message_channel(transfer->peer - rank.header.rank, transfer->way));
    }
    channels_.push_back(std::move(channels));
  }
}

Channel RecordedChannels::of(std::size_t program, const RecordedTransfer& transfer) const {
  return channels_[program].at(
      {transfer.way, transfer.way == ChannelKind::kGroup ? transfer.group : transfer.peer});
}

Channel RecordedChannels::add_row(ChannelRow row, std::vector<std::int64_t> distances) {
  if (rows_.size() == kMaxRecordedChannels)
    throw Error(
        ErrorKind::kUnsupported,
        {{.file = record_.file,
          .message = "the step uses more than " + std::to_string(kMaxRecordedChannels) +
                     " process groups and directions of messages, which is not supported"}});
  rows_.push_back(std::move(row));
  distances_.push_back(std::move(distances));
  return static_cast<Channel>(rows_.size() - 1);
}

Channel RecordedChannels::group_channel(const RecordedGroup& group,
                                        const std::map<Use, Channel>& taken) {
  std::vector<std::int64_t> distances;
  for (const Rank rank : group.ranks) distances.push_back(rank - group.ranks.front());
  const auto role = static_cast<std::size_t>(group.role);
  for (std::size_t i = 0; i < rows_.size(); ++i) {
    const auto is_this = [&](const auto& use) { return use.second == static_cast<Channel>(i); };
    if (rows_[i].report_key == kKeysOfRoles[role] && distances_[i] == distances &&
        std::ranges::none_of(taken, is_this))
      return static_cast<Channel>(i);
  }
  return add_row({.name = std::string(kGroupRoleNames[role]),
                  .kind = ChannelKind::kGroup,
                  .meets = static_cast<Channel>(rows_.size()),
                  .report_key = std::string(kKeysOfRoles[role]),
                  .report_line = std::string(kLinesOfRoles[role]),
                  .joins_stages = group.role == GroupRole::kPipeline},
                 std::move(distances));
}

Channel RecordedChannels::message_channel(std::int64_t distance, ChannelKind way) {
  for (std::size_t i = 0; i < rows_.size(); ++i)
    if (rows_[i].kind == way && distances_[i].front() == distance) return static_cast<Channel>(i);
  const auto add = [&](ChannelKind kind, std::int64_t to, std::size_t meets) {
    return add_row({.name = to > 0 ? "next" : "previous",
                    .kind = kind,
                    .meets = static_cast<Channel>(meets),
                    .report_key = "pipeline",
                    .report_line = "pipeline and its bubble",
                    .joins_stages = true},
                   {to});
  };
  const Channel own = add(way, distance, rows_.size() + 1);
  add(way == ChannelKind::kSend ? ChannelKind::kReceive : ChannelKind::kSend, -distance,
      rows_.size() - 1);
  return own;
}

void RecordedChannels::place_ranks(Job& job) const {
  const auto ranks = static_cast<std::size_t>(record_.ranks[0].header.ranks);
  job.ranks.assign(ranks, {.program = kNone});
  std::uint32_t replica = 0;
  for (std::size_t first = 0; first < ranks; ++first) {
    if (job.ranks[first].program != kNone) continue;
    for (std::uint32_t program = 0; program < record_.ranks.size(); ++program) {
      const std::size_t rank = first + record_.ranks[program].header.rank;
      if (rank >= ranks || job.ranks[rank].program != kNone)
        reject_pattern(record_, "the captured ranks");
      job.ranks[rank] = {.program = program, .dp_index = replica};
    }
    ++replica;
  }
  for (std::size_t i = 0; i < rows_.size(); ++i) place_channel(static_cast<Channel>(i), job);
}

void RecordedChannels::place_channel(Channel channel, Job& job) const {
  const ChannelRow& row = rows_[static_cast<std::size_t>(channel)];
  std::vector<bool> is_used;  // whether each program uses the channel
  for (const auto& channels : channels_)
    is_used.push_back(
        std::ranges::any_of(channels, [&](const auto& use) { return use.second == channel; }));
  for (std::int64_t first = 0; first < std::ssize(job.ranks); ++first) {
    RankPlace& place = job.ranks[static_cast<std::size_t>(first)];
    if (!is_used[place.program] || place.at(channel) != kNone) continue;
    std::vector<Rank> members;
    for (const std::int64_t distance : distances_[static_cast<std::size_t>(channel)]) {
      if (first + distance < 0 || first + distance >= std::ssize(job.ranks))
        reject_pattern(record_, "a " + row.report_key + " group");
      members.push_back(static_cast<Rank>(first + distance));
    }
    if (row.kind != ChannelKind::kGroup) {
      place.at(channel) = members.front();
      continue;
    }
    for (const Rank member : members)
      if (std::exchange(job.ranks[member].at(channel), job.groups.size()) != kNone)
        reject_pattern(record_, "a " + row.report_key + " group");
    job.groups.push_back({.channel = channel, .ranks = std::move(members)});
  }
}

}  // namespace stepcast
