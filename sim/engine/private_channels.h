// Finds the channels that are private to a rank class, with their rivals (isolated_runs.h).
#pragma once

#include <vector>

#include "sim/engine/channel_plans.h"
#include "sim/engine/compile.h"
#include "sim/engine/prepared_job.h"

namespace stepcast {

class PrivateChannels {
 public:
  /// The arguments must outlive it. `capacities` are the bytes per second of the link classes.
  PrivateChannels(const PreparedJob& job, ChannelPlans& plans, std::span<const double> capacities)
      : job_(job), plans_(plans), capacities_(capacities) {}

  /// Returns the private channels of a rank class, except those that `timing` has as local.
  std::vector<PrivateChannel> of(std::uint32_t rank_class, const RankTiming& timing);

 private:
  std::uint32_t program_of(std::uint32_t rank_class) const;
  const std::vector<std::uint32_t>& transfers_of(std::uint32_t channel_class) const;
  void find_links();
  std::optional<ChannelSet> rivals_of(std::uint32_t channel_class, std::uint32_t rank_class);
  double time_alone(const ClassPlan& plan) const;

  const PreparedJob& job_;
  ChannelPlans& plans_;
  std::span<const double> capacities_;
  // The link classes that the flows of each channel class load, and the reverse.
  std::vector<std::vector<std::uint32_t>> links_, users_;
};

}  // namespace stepcast
