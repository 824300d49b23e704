// Carries the transfers of a job chunk by chunk (Fidelity::kMessage).
#pragma once

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "sim/engine/channel_plans.h"
#include "sim/engine/prepared_job.h"
#include "sim/network/message/message_network.h"

namespace stepcast {

/// Plans a transfer on channel `id` of JobChannels::channels, with the algorithm of `chosen`.
ChunkPlan chunks_of_transfer(const PreparedJob& job, const ClusterPlatform& platform,
                             const NetworkProfile& profile, std::uint32_t id,
                             const TransferKey& what, const FlowPlan& chosen);

class JobMessages {
 public:
  /// Plans all transfers of the step. Keeps references to the job and the costs. Throws
  /// Error(kUnsupported) as soon as the chunks exceed kMaxSimulatedChunks.
  JobMessages(const PreparedJob& job, const JobCosts& costs, const ChannelPlans& plans);

  /// Returns the bytes per second of the platform's links.
  const std::vector<double>& capacities() const { return capacities_; }
  /// Implements Meetings::Carrier.
  void carry(std::uint32_t channel_class, std::uint32_t transfer, double start,
             FlowSolver::Callback done);
  /// Returns the seconds of a transfer on an idle network. Resets the solver, so the step must have
  /// ended.
  double time_alone(std::uint32_t channel_class, std::uint32_t transfer);

 private:
  struct PlannedTransfer {
    ChunkPlan chunks;
    const NetworkProfile* profile = nullptr;
  };

  ClusterPlatform platform_;
  std::vector<double> capacities_;
  // The key is a channel class and a transfer.
  std::map<std::pair<std::uint32_t, std::uint32_t>, PlannedTransfer> planned_;
  std::optional<MessageNetwork> network_;
};

}  // namespace stepcast
