// Assigns channel IDs to the process groups and point-to-point connections of a Chakra trace. All
// ranks share one table of channels; an entry is reused for any group whose members do not use it
// yet.
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

class TracedChannels {
 public:
  /// Reads the process groups from `groups_file`, unless it is empty. Keeps a reference to `job`,
  /// which must already have its ranks and receives their groups and neighbors. Throws
  /// Error(kInput) for errors in that file.
  TracedChannels(Job& job, const std::string& groups_file);

  /// Returns the process group `name` of rank `member`, and assigns it a channel on first use.
  /// Throws Error: kInput if the group is unknown or lacks the rank, kUnsupported if no channel is
  /// left. The error message continues a sentence about the trace node.
  const Group& group(const std::string& name, Rank member);
  /// Returns the sender's channel for the ordered message stream `number` from rank `from` to rank
  /// `to`. Throws Error: kInput for invalid ranks, kUnsupported if no channel is left. The error
  /// message continues a sentence about the trace node.
  Channel way(std::int64_t from, std::int64_t to, std::int64_t number);

  const std::vector<ChannelRow>& rows() const { return rows_; }

 private:
  /// Returns the first channel of `kind` that `is_free` accepts, or adds a new channel.
  template <typename IsFree>
  Channel free_channel(ChannelKind kind, IsFree is_free);

  Job& job_;
  std::vector<ChannelRow> rows_;
  std::map<std::string, Group> groups_;
  std::map<std::string, std::uint32_t> placed_;  ///< index into Job::groups, by group name
  std::map<std::tuple<std::int64_t, std::int64_t, std::int64_t>, Channel> ways_;
};

}  // namespace stepcast
