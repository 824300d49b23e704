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
  /// The communicator of each process group of this rank, indexed by Channel (tensor-parallel,
  /// data-parallel, ...); null if the plan has no such group.
  std::array<std::unique_ptr<Communicator>, kMaxChannels> groups;
  /// The communicator of all ranks of the job.
  std::unique_ptr<Communicator> world;
  /// The communicators for point-to-point messages. Each direction of traffic has a separate
  /// communicator that spans all ranks, so that messages in one direction never queue behind
  /// messages in another. A direction is a pair of Channel values, such as kSendNext and
  /// kRecvPrevious. The lower of the two is the array index.
  std::array<std::unique_ptr<Communicator>, kMaxChannels> ways;
  std::unique_ptr<LiveDevice> device;
  std::unique_ptr<Exchange> exchange;  ///< transfers data between the ranks' devices

  Communicator* group(Channel channel) const {
    return groups[static_cast<std::size_t>(channel)].get();
  }
  /// Returns this rank's index in the process group of `channel`. If the channel has no group, the
  /// index is 0 and size() is 1.
  std::int64_t index(Channel channel) const { return group(channel) ? group(channel)->index() : 0; }
  std::int64_t size(Channel channel) const { return group(channel) ? group(channel)->size() : 1; }
};

/// Creates the device and the communicators of the calling rank, which `context` identifies, for
/// the process groups that `job` assigns it to.
LiveRank connect(const Job& job, RankContext& context, const LivePlatform& platform);

}  // namespace stepcast
