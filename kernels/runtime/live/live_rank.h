// What a rank has beside its program: its device, its communicators and its place among the others.
#pragma once

#include <array>
#include <memory>

#include "kernels/runtime/live/exchange.h"
#include "kernels/runtime/live/live_device.h"
#include "kernels/runtime/live/live_platform.h"
#include "kernels/runtime/ranks/communicator.h"
#include "kernels/runtime/ranks/rank_context.h"
#include "sim/program/job.h"

namespace stepcast {

struct LiveRank {
  RankPlace place;
  std::array<std::unique_ptr<Communicator>, kMaxChannels> groups;  ///< by Channel; null: no group
  std::unique_ptr<Communicator> world;                             ///< all ranks of the job
  /// All ranks again, once for each way of messages: they may overtake those of other ways. By the
  /// first Channel of the two sides of a way.
  std::array<std::unique_ptr<Communicator>, kMaxChannels> ways;
  std::unique_ptr<LiveDevice> device;
  std::unique_ptr<Exchange> exchange;  ///< between devices

  Communicator* group(Channel channel) const {
    return groups[static_cast<std::size_t>(channel)].get();
  }
  /// Of this rank in the group; 0 of 1 where it has none.
  std::int64_t index(Channel channel) const { return group(channel) ? group(channel)->index() : 0; }
  std::int64_t size(Channel channel) const { return group(channel) ? group(channel)->size() : 1; }
};

/// As the job places the rank that `context` is.
LiveRank connect(const Job& job, RankContext& context, const LivePlatform& platform);

}  // namespace stepcast
