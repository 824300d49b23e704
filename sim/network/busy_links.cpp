#include "sim/network/busy_links.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

namespace stepcast {
namespace {

/// Returns the indices in `plans` of the network flows that use `link`, sorted by the bytes that
/// they send over it, largest first.
std::vector<std::size_t> loaders(std::span<const FlowPlan> plans, LinkId link) {
  std::vector<std::pair<double, std::size_t>> loads;
  for (std::size_t i = 0; i < plans.size(); ++i)
    for (const LinkWeight& use : plans[i].links)
      if (use.link == link) loads.emplace_back(plans[i].bytes * use.weight, i);
  std::ranges::stable_sort(loads, std::greater<>(), &std::pair<double, std::size_t>::first);
  std::vector<std::size_t> result;
  for (const auto& [bytes, plan] : loads) result.push_back(plan);
  return result;
}

}  // namespace

std::vector<BusyLink> busiest_links(const Fabric& fabric, const NetworkProfile& profile,
                                    std::span<const FlowPlan> plans, Seconds time) {
  if (time <= Seconds(0)) return {};
  std::map<LinkId, double> seconds;  // each link's busy time at full bandwidth
  for (const FlowPlan& plan : plans)
    for (const LinkWeight& use : plan.links)
      seconds[use.link] +=
          plan.bytes * use.weight / effective_capacity(fabric.links()[use.link], profile);
  std::vector<BusyLink> busiest;
  for (const auto& [link, at_full_rate] : seconds) {
    const std::string_view place = place_of(fabric.links()[link].kind);
    const double busy = at_full_rate / time.value();
    auto known = std::ranges::find(busiest, place, &BusyLink::place);
    if (known == busiest.end())
      known = busiest.insert(busiest.end(), {.link = link, .place = place, .alike = 0, .busy = 0});
    constexpr double kRounding = 1e-9;
    if (busy > known->busy * (1 + kRounding))
      *known = {.link = link, .place = place, .alike = 1, .busy = busy};
    else if (busy > known->busy * (1 - kRounding))
      ++known->alike;
  }
  for (BusyLink& link : busiest) link.loaded_by = loaders(plans, link.link);
  std::ranges::stable_sort(busiest, std::greater<>(), &BusyLink::busy);
  return busiest;
}

}  // namespace stepcast
