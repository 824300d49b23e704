// Gives the groups and the ways of messages in a trace their channels. All programs of the job
// share one table, and a row serves every group whose members are not in it yet.
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

class TracedChannels {
 public:
  /// Keeps the reference; `job` has its ranks, and gets their groups and neighbours. `groups_file`
  /// may be empty. Throws Error(kInput) for its mistakes.
  TracedChannels(Job& job, const std::string& groups_file);

  /// These throw Error: kInput for ranks and groups that don't fit, kUnsupported where the table is
  /// full. Messages continue a sentence about the node.
  const Group& group(const std::string& name, Rank member);
  /// Returns the sender's channel.
  Channel way(std::int64_t from, std::int64_t to, std::int64_t number);

  const std::vector<ChannelRow>& rows() const { return rows_; }

 private:
  /// Returns the first row of that kind that is free, or a new one.
  template <typename IsFree>
  Channel free_channel(ChannelKind kind, IsFree is_free);

  Job& job_;
  std::vector<ChannelRow> rows_;
  std::map<std::string, Group> groups_;
  std::map<std::string, std::uint32_t> placed_;  ///< index into Job::groups
  std::map<std::tuple<std::int64_t, std::int64_t, std::int64_t>, Channel> ways_;
};

}  // namespace stepcast
