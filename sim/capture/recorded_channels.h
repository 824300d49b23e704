// Extends the process groups and peers of the captured ranks to all ranks of the job. A rank that
// was not captured runs the program of a captured one, with peers at the same rank offsets.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "sim/capture/record.h"

namespace stepcast {

class RecordedChannels {
 public:
  /// Throws Error(kUnsupported) if the ranks use more channels than a program can have.
  explicit RecordedChannels(const Record& record);

  /// Returns the channels (communicators and point-to-point directions) that all programs share.
  const std::vector<ChannelRow>& rows() const { return rows_; }
  /// Returns the channel that `transfer` uses. `program` is the index of the transfer's rank in
  /// Record::ranks.
  Channel of(std::size_t program, const RecordedTransfer& transfer) const;
  /// Fills in the ranks and process groups of `job` by replicating the captured ranks, with their
  /// groups and peers at the same rank offsets. Throws Error(kUnsupported) if this pattern cannot
  /// cover all ranks of the job.
  void place_ranks(Job& job) const;

 private:
  /// Identifies a channel by its kind (collective, send or receive), and its group or peer.
  using Use = std::pair<ChannelKind, std::int64_t>;

  Channel group_channel(const RecordedGroup& group, const std::map<Use, Channel>& taken);
  Channel message_channel(std::int64_t distance, ChannelKind way);
  Channel add_row(ChannelRow row, std::vector<std::int64_t> distances);
  void place_channel(Channel channel, Job& job) const;

  const Record& record_;
  std::vector<ChannelRow> rows_;
  /// For each channel, the rank offsets that define it. For a process group, they are the members'
  /// offsets from its first rank. For a send or receive, there is one offset, that of the peer.
  std::vector<std::vector<std::int64_t>> distances_;
  // For each captured rank, the channel of each group or peer that it communicates with.
  std::vector<std::map<Use, Channel>> channels_;
};

}  // namespace stepcast
