// The streams and communication channels that every program has, and iteration over the ops of one
// channel.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/program/program.h"

namespace stepcast {

/// These two functions return the built-in streams and communicators (channels) that every rank's
/// program has, in the order of the enums Stream and Channel.
std::vector<StreamRow> first_streams();
std::vector<ChannelRow> first_channels();

/// Returns the communicator (channel) that an op uses, or nothing if the op does not communicate.
inline std::optional<Channel> channel_of(const What& what) {
  if (const Collective* collective = std::get_if<Collective>(&what)) return collective->channel;
  if (const Send* send = std::get_if<Send>(&what)) return send->channel;
  if (const Recv* recv = std::get_if<Recv>(&what)) return recv->channel;
  return std::nullopt;
}

inline const ChannelRow& row_of(const Program& program, Channel channel) {
  return program.channels[static_cast<std::size_t>(channel)];
}
inline bool is_group(const Program& program, Channel channel) {
  return row_of(program, channel).kind == ChannelKind::kGroup;
}

/// Returns, for each communication channel, whether any op that the program executes uses it.
std::vector<bool> channels_used(const Program& program);

/// Iterates over the ops of one communication channel in issue order, skipping all other ops.
class ChannelCursor {
 public:
  ChannelCursor(const Program& program, Channel channel);
  bool at_end() const { return call_ == program_.calls.size(); }
  const Op& op() const;
  /// Returns the current op's location for error messages, such as "forward.chunk0 op 3 (send to
  /// next), microbatch 2".
  std::string place() const;
  void advance();

 private:
  void skip_empty_calls();
  const std::vector<std::uint32_t>& ops_of_call() const {
    return ops_[program_.calls[call_].block];
  }
  const Program& program_;
  /// For each op sequence in Program::blocks, the indices of the ops that use this cursor's
  /// channel.
  std::vector<std::vector<std::uint32_t>> ops_;
  std::uint32_t call_ = 0;
  std::size_t at_ = 0;
};

}  // namespace stepcast
