#include "sim/topology/parts/parts_counter.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <utility>

#include "sim/base/numerics/arithmetic.h"
#include "sim/topology/parts/cabling.h"
#include "sim/topology/parts/catalog.h"

namespace stepcast {
namespace {

constexpr double kFullSwitch = 1 + 1e-9;

/// A number of switches that have the same cable ends.
struct EqualSwitches {
  std::int64_t count = 0;
  std::vector<TierEnds> ends;
};

/// Divides the cable ends of each cable tier evenly among `count` switches. Leftover links are
/// assigned round-robin, continuing from one tier to the next, so that any two switches differ by
/// at most one link in total.
std::vector<EqualSwitches> divide_ends(std::int64_t count, const std::vector<TierEnds>& ends) {
  std::vector<std::int64_t> starts = {0};
  for (const TierEnds& of_tier : ends) starts.push_back((starts.back() + of_tier.links) % count);
  std::vector<std::int64_t> cuts = starts;
  cuts.push_back(count);
  std::ranges::sort(cuts);
  std::vector<EqualSwitches> sets;
  for (std::size_t cut = 0; cut + 1 < cuts.size(); ++cut) {
    if (cuts[cut] == cuts[cut + 1]) continue;
    EqualSwitches& set = sets.emplace_back(EqualSwitches{cuts[cut + 1] - cuts[cut], ends});
    for (std::size_t i = 0; i < ends.size(); ++i) {
      const bool has_extra = (cuts[cut] - starts[i] + count) % count < ends[i].links % count;
      set.ends[i].links = ends[i].links / count + (has_extra ? 1 : 0);
    }
  }
  return sets;
}

std::int64_t links_per_cage(const NetworkPart& part, BytesPerSec speed) {
  return std::max<std::int64_t>(1, ports_at(part, speed) / part.cages);
}

std::int64_t evenly_dividing(std::int64_t least, std::int64_t uplinks) {
  for (std::int64_t count = least; count < 2 * least && count <= uplinks; ++count)
    if (uplinks % count == 0) return count;
  return least;
}

}  // namespace

std::string clos_level_name(int level) {
  if (level > 3) return "level " + std::to_string(level);
  return level == 1 ? "leaf" : level == 2 ? "spine" : "core";
}

std::size_t PartsCounter::cable_tier(CableRun run, const std::string& name, BytesPerSec speed,
                                     bool is_simulated, bool is_near) {
  for (std::size_t i = 0; i < list_.cables.size(); ++i)
    if (const CableTier& tier = list_.cables[i];
        tier.name == name && tier.speed == speed && tier.is_simulated == is_simulated)
      return i;
  const std::int64_t per_cage =
      std::max(run == CableRun::kSpine ? 1 : links_per_cage(switches_->leaf, speed),
               run == CableRun::kNic ? 1 : links_per_cage(switches_->spine, speed));
  Cabling cabling = choose_cable(hardware_, run, speed, per_cage, is_near);
  if (!cabling.warning.empty())
    warn(warning_note("no_suitable_cable", std::move(cabling.warning)), false);
  list_.cables.push_back({.run = run,
                          .name = name,
                          .speed = speed,
                          .cable = std::move(cabling.cable),
                          .length_m = hardware_.cables[static_cast<std::size_t>(run)].length_m,
                          .is_simulated = is_simulated});
  return list_.cables.size() - 1;
}

std::size_t PartsCounter::switch_tier(const SwitchPlace& place) {
  for (std::size_t i = 0; i < list_.switches.size(); ++i)
    if (const SwitchTier& tier = list_.switches[i];
        tier.level == place.level && tier.name == place.name && tier.part.name == place.part->name)
      return i;
  list_.switches.push_back({.level = place.level,
                            .name = place.name,
                            .part = *place.part,
                            .is_dragonfly = place.is_dragonfly});
  return list_.switches.size() - 1;
}

void PartsCounter::add_ends(TierEnds added, std::optional<std::size_t> switches,
                            const NetworkPart* cages, std::int64_t links_each,
                            std::int64_t transceivers) {
  if (added.links == 0) return;
  CableTier& cables = list_.cables[added.tier];
  auto ends = std::ranges::find(cables.ends, switches, &CableEnds::switches);
  if (ends == cables.ends.end()) {
    ends = cables.ends.insert(ends, CableEnds{.switches = switches});
    const bool counts_ends = cages != nullptr && (hardware_.counts_cable_ends() ||
                                                  find_part(hardware_, cages->name) == nullptr);
    if (const Medium medium = cables.cable.medium; medium != Medium::kCopper)
      ends->transceiver =
          counts_ends
              ? choose_cable_end(hardware_, medium, cables.length_m, cables.speed)
              : choose_transceiver(hardware_, medium, cables.length_m, cables.speed, links_each);
  }
  ends->links += added.links;
  if (ends->transceiver) ends->transceivers += transceivers;
}

void PartsCounter::add_nodes(std::int64_t nodes, std::int64_t nics, TierEnds of_nic) {
  // Twin-port NICs use the transceivers of their leaf switch, but at most two NICs share one.
  const NetworkPart* const cages = hardware_.twin_port_nics ? &switches_->leaf : nullptr;
  const std::int64_t each = std::min(links_per_transceiver(cages, of_nic.tier), 2 * of_nic.links);
  add_ends({of_nic.tier, nodes * nics * of_nic.links}, std::nullopt, cages, each,
           nodes * divided_up(nics * of_nic.links, each));
}

std::int64_t PartsCounter::links_per_transceiver(const NetworkPart* cages, std::size_t tier) const {
  if (cages == nullptr || hardware_.counts_cable_ends()) return 1;
  return links_per_cage(*cages, list_.cables[tier].speed);
}

double PartsCounter::load_of_one(const NetworkPart& part, const std::vector<TierEnds>& ends) const {
  double load = 0;
  for (const TierEnds& of_tier : ends) {
    if (of_tier.links == 0) continue;
    const std::int64_t ports = ports_at(part, list_.cables[of_tier.tier].speed);
    STEPCAST_CHECK(ports > 0, "a cable is faster than every port of its switch");
    load += static_cast<double>(of_tier.links) / static_cast<double>(ports);
  }
  return load;
}

double PartsCounter::load(const NetworkPart& part, std::int64_t count,
                          const std::vector<TierEnds>& ends) const {
  double most = 0;
  for (const EqualSwitches& set : divide_ends(count, ends))
    most = std::max(most, load_of_one(part, set.ends));
  return most;
}

bool PartsCounter::fits(const NetworkPart& part, std::int64_t count,
                        const std::vector<TierEnds>& ends) const {
  return load(part, count, ends) <= kFullSwitch;
}

void PartsCounter::add_one_switch(std::size_t switches, std::int64_t copies,
                                  const std::vector<TierEnds>& ends) {
  SwitchTier& tier = list_.switches[switches];
  tier.count += copies;
  tier.fullest = std::max(tier.fullest, load_of_one(tier.part, ends));
  STEPCAST_CHECK(tier.fullest <= kFullSwitch, "a switch of the parts list exceeds its radix");
  // Track the unused transceiver ports by speed and medium, because links of two different tiers
  // can share a twin-port transceiver.
  std::map<std::pair<BytesPerSec, Medium>, std::int64_t> free_ports;
  for (const TierEnds& of_tier : ends) {
    const CableTier& cables = list_.cables[of_tier.tier];
    const std::int64_t per_transceiver = links_per_transceiver(&tier.part, of_tier.tier);
    std::int64_t& free = free_ports[{cables.speed, cables.cable.medium}];
    const std::int64_t added =
        divided_up(std::max<std::int64_t>(0, of_tier.links - free), per_transceiver);
    free += added * per_transceiver - of_tier.links;
    tier.links += copies * of_tier.links;
    add_ends({of_tier.tier, copies * of_tier.links}, switches, &tier.part, per_transceiver,
             copies * added);
  }
}

void PartsCounter::add_switches(const SwitchPlace& place, std::int64_t count,
                                const std::vector<TierEnds>& ends) {
  if (count == 0 || place.copies == 0) return;
  const std::size_t switches = switch_tier(place);
  for (const EqualSwitches& set : divide_ends(count, ends))
    add_one_switch(switches, place.copies * set.count, set.ends);
}

std::int64_t PartsCounter::spines_for(const NetworkPart& part, const std::vector<TierEnds>& ends,
                                      std::int64_t uplinks) const {
  auto count = static_cast<std::int64_t>(std::ceil(load_of_one(part, ends) / kFullSwitch));
  count = std::max<std::int64_t>(count, 1);
  while (!fits(part, count, ends)) ++count;
  const std::int64_t even = evenly_dividing(count, uplinks);
  return fits(part, even, ends) ? even : count;
}

void PartsCounter::add_top(SwitchPlace place, Children children, bool is_inner) {
  const BytesPerSec speed = list_.cables[children.ends.tier].speed;
  const std::int64_t radix = ports_at(*place.part, speed), per_pod = radix / 2;
  while (children.count > radix) {
    // One level of switches cannot connect all children. Group the children into pods, and give
    // each pod switches with as many uplinks as downlinks.
    const std::string above = clos_level_name(place.level + 1);
    const std::size_t up =
        is_inner ? children.ends.tier
                 : cable_tier(CableRun::kSpine, place.name + " to " + above, speed, false);
    std::int64_t rails = children.rails;
    if (rails * divided_up(children.count / rails, per_pod) > radix) rails = 1;
    const std::int64_t pods = divided_up(children.count / rails, per_pod);  // per rail
    const std::int64_t of_pod = per_pod * children.uplinks;
    const std::int64_t of_last = children.ends.links / rails - (pods - 1) * of_pod;
    for (const auto& [copies, links] :
         {std::pair((pods - 1) * rails, of_pod), std::pair(rails, of_last)}) {
      const std::vector<TierEnds> ends = {{children.ends.tier, links}, {up, links}};
      SwitchPlace pod = place;
      pod.copies *= copies;
      add_switches(pod, spines_for(*place.part, ends, children.are_leaves ? children.uplinks : 1),
                   ends);
    }
    children = {.count = pods * rails,
                .uplinks = of_pod,
                .ends = {up, children.ends.links},
                .are_leaves = false};
    if (!is_inner) place.level += 1, place.name = above;
  }
  const std::int64_t count =
      spines_for(*place.part, {children.ends}, children.are_leaves ? children.uplinks : 1);
  add_switches(place, count, {children.ends});
}

std::int64_t PartsCounter::add_logical_switch(const SwitchPlace& place, const NetworkPart& upper,
                                              const std::vector<TierEnds>& ends, bool is_inner) {
  if (fits(*place.part, 1, ends)) {
    add_switches(place, 1, ends);
    return 1;
  }
  const auto total = [&] {
    return std::accumulate(list_.switches.begin(), list_.switches.end(), std::int64_t{0},
                           [](std::int64_t sum, const SwitchTier& of) { return sum + of.count; });
  };
  const std::int64_t before = total();
  BytesPerSec speed = upper.modes.back().speed;
  for (const TierEnds& of_tier : ends) speed = std::min(speed, list_.cables[of_tier.tier].speed);
  const SwitchPlace top{
      .level = place.level + (is_inner ? 0 : 1),
      .name = is_inner ? "inside " + place.name : clos_level_name(place.level + 1),
      .part = &upper,
      .copies = place.copies};
  const std::size_t tier = cable_tier(
      CableRun::kLeaf, is_inner ? top.name : place.name + " to " + top.name, speed, false);
  // The edge switches give half of their ports to the uplinks.
  const std::int64_t radix = ports_at(*place.part, speed), uplinks = radix / 2;
  const double share = static_cast<double>(uplinks) / static_cast<double>(radix);
  auto edges =
      static_cast<std::int64_t>(std::ceil(load_of_one(*place.part, ends) / share / kFullSwitch));
  while (load(*place.part, edges, ends) > (1 - share) * kFullSwitch) ++edges;
  std::vector<TierEnds> with_uplinks = ends;
  with_uplinks.push_back({tier, edges * uplinks});
  add_switches(place, edges, with_uplinks);
  add_top(top, {.count = edges, .uplinks = uplinks, .ends = with_uplinks.back()}, is_inner);
  return (total() - before) / place.copies;
}

void PartsCounter::warn(Note warning, bool lacks_ports) {
  list_.lacks_ports |= lacks_ports;
  if (std::ranges::count(list_.warnings, warning) == 0)
    list_.warnings.push_back(std::move(warning));
}

void PartsCounter::add_lines() {
  const auto add = [&](const std::string& level, const NetworkPart& part, std::int64_t count) {
    if (count == 0) return;
    for (PartsLine& line : list_.lines)
      if (line.level == level && line.part.name == part.name) {
        line.count += count;
        return;
      }
    list_.lines.push_back({level, part, count});
  };
  // In the list, each tier of switches comes after the first tier of cables that leads to it.
  std::vector<bool> is_listed(list_.switches.size());
  for (const CableTier& tier : list_.cables) {
    add(tier.name, tier.cable, tier.count);
    for (const CableEnds& ends : tier.ends)
      if (ends.transceiver) add(tier.name, *ends.transceiver, ends.transceivers);
    for (const CableEnds& ends : tier.ends) {
      if (!ends.switches || is_listed[*ends.switches]) continue;
      is_listed[*ends.switches] = true;
      const SwitchTier& switches = list_.switches[*ends.switches];
      add(switches.name, switches.part, switches.count);
    }
  }
  for (std::size_t i = 0; i < is_listed.size(); ++i)
    if (!is_listed[i]) add(list_.switches[i].name, list_.switches[i].part, list_.switches[i].count);
}

PartsList PartsCounter::finish() {
  for (CableTier& tier : list_.cables) {
    for (const CableEnds& ends : tier.ends) tier.count += ends.links;
    STEPCAST_CHECK(tier.count % 2 == 0, "a cable of the parts list has only one end");
    tier.count /= 2;
  }
  std::erase_if(list_.cables, [](const CableTier& tier) { return tier.count == 0; });
  add_lines();
  return std::exchange(list_, {});
}

}  // namespace stepcast
