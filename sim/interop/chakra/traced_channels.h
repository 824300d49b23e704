// Assigns channels to the process groups and point-to-point directions of a trace. All programs of
// the job share one channel table; a row is reused for any group whose members do not use it yet.
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

class TracedChannels {
 public:
  /// Keeps a reference to `job`, which must already have its ranks and receives their groups and
  /// neighbors. `groups_file` may be empty. Throws Error(kInput) for errors in that file.
  TracedChannels(Job& job, const std::string& groups_file);

  /// group() and way() throw Error: kInput for inconsistent ranks and groups, kUnsupported if the
  /// table is full. The error messages continue a sentence about the node.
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
