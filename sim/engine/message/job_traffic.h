// Lists the traffic of a step by link and by pair of GPUs. At both fidelities, the bytes are those
// of the message-level connections, because the flow model levels and rounds its link loads.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sim/topology/fabric.h"

namespace stepcast {

/// Sums over the operations (collectives and messages) that use a link or a flow in one step.
struct TrafficSums {
  double bytes = 0, operations = 0;
  double seconds = 0;  ///< from the start of each operation to its end
  double waited = 0;   ///< the part of `seconds` beyond the operations' times on an idle network

  void add(const TrafficSums& other, double weight = 1);
};

/// The traffic of one step. If a job's steps differ, predict() returns their mean.
struct Traffic {
  struct OfLink {
    std::string from, to;
    int cable = 0;  ///< numbers the links that have the same ends
    Link link;
    TrafficSums sums;
  };
  struct FlowKey {
    std::uint32_t from = 0, to = 0;  ///< indices into `hosts`
    std::string purpose;
    std::string_view operation, algorithm;
    auto operator<=>(const FlowKey&) const = default;
  };

  std::vector<std::string> hosts;  ///< the names of a ClusterPlatform's hosts
  std::vector<OfLink> links;
  std::map<FlowKey, TrafficSums> flows;

  /// Adds `weight` times the traffic of a step. All added steps must have the same links.
  void add(const Traffic& step, double weight);
};

class ChannelPlans;
class JobCosts;
class JobMessages;
class Meetings;
struct PreparedJob;

/// Throws Error(kUnsupported) if find_traffic() cannot list the job's traffic, or would take long.
void require_listable_traffic(const PreparedJob& job, ChannelPlans& plans);

/// Returns the traffic of a finished simulation. `messages` is null at fluid fidelity.
Traffic find_traffic(const PreparedJob& job, const JobCosts& costs, const ChannelPlans& plans,
                     const Meetings& meetings, JobMessages* messages);

}  // namespace stepcast
