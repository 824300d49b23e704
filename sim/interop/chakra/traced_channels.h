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
  /// Prepares to assign communicators (channels) to the process groups of a Chakra trace. Reads the
  /// groups from `groups_file` unless it is empty, and throws Error(kInput) for errors in that
  /// file. Keeps a reference to `job`, which must already have its ranks; their groups and peers
  /// are added to it.
  TracedChannels(Job& job, const std::string& groups_file);

  /// Adds the groups that PyTorch lists in `text` (ChakraNode::process_groups), unless the groups
  /// file has them. Text that cannot be parsed adds none: PyTorch truncates long lists.
  void add_pytorch_groups(const std::string& text);
  /// Returns the largest number of ranks that PyTorch's groups imply, or 0 without such groups.
  std::int64_t recorded_ranks() const { return recorded_ranks_; }

  /// Returns the process group `name` of rank `member`, and assigns the group a communicator
  /// (channel) on first use. Throws Error: kInput if the group is unknown or lacks the rank,
  /// kUnsupported if no channel is left. The caller must prefix the error message with the trace
  /// node.
  const Group& group(const std::string& name, Rank member);
  /// Returns the sender's communicator (channel) for the ordered message stream `number` from rank
  /// `from` to rank `to`. Throws Error: kInput for invalid ranks, kUnsupported if no channel is
  /// left. The caller must prefix the error message with the trace node.
  Channel way(std::int64_t from, std::int64_t to, std::int64_t number);

  const std::vector<ChannelRow>& rows() const { return rows_; }

 private:
  /// Returns the first communicator (channel) of `kind` for which `is_free` returns true, or adds a
  /// new one.
  template <typename IsFree>
  Channel free_channel(ChannelKind kind, IsFree is_free);

  Job& job_;
  std::int64_t recorded_ranks_ = 0;
  std::vector<ChannelRow> rows_;
  std::map<std::string, Group> groups_;
  std::map<std::string, std::uint32_t> placed_;  ///< index into Job::groups, by group name
  std::map<std::tuple<std::int64_t, std::int64_t, std::int64_t>, Channel> ways_;
};

}  // namespace stepcast
