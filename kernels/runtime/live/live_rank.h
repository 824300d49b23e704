// The runtime state of a rank besides its program: its device, communicators and position in the
// job.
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
  /// One communicator of all ranks per message direction, so that messages may overtake those of
  /// other directions. Indexed by the lower Channel of a direction's two sides.
  std::array<std::unique_ptr<Communicator>, kMaxChannels> ways;
  std::unique_ptr<LiveDevice> device;
  std::unique_ptr<Exchange> exchange;  ///< between devices

  Communicator* group(Channel channel) const {
    return groups[static_cast<std::size_t>(channel)].get();
  }
  /// Returns this rank's index in the group. Without a group, the index is 0 and the size is 1.
  std::int64_t index(Channel channel) const { return group(channel) ? group(channel)->index() : 0; }
  std::int64_t size(Channel channel) const { return group(channel) ? group(channel)->size() : 1; }
};

/// Creates the device and communicators of the rank of `context`, as the job places it.
LiveRank connect(const Job& job, RankContext& context, const LivePlatform& platform);

}  // namespace stepcast
