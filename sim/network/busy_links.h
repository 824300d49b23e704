// Finds the bottleneck links of concurrent collectives, and which collectives load them.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "sim/network/collective_flows.h"

namespace stepcast {

struct BusyLink {
  LinkId link = 0;
  std::string_view place;  ///< network tier of the link, such as "gpu"
  std::int64_t alike = 0;  ///< number of equally busy links in this tier
  double busy = 0;         ///< the link's average utilization, from 0 to 1
  /// The collectives that load the link, most bytes first, as indices into the `plans` argument of
  /// busiest_links().
  std::vector<std::size_t> loaded_by{};
};

/// Returns the most utilized link of every network tier, in descending order of utilization.
/// `plans` are the collectives that run concurrently, and `time` is their overall duration.
std::vector<BusyLink> busiest_links(const Fabric& fabric, const NetworkProfile& profile,
                                    std::span<const FlowPlan> plans, Seconds time);

}  // namespace stepcast
