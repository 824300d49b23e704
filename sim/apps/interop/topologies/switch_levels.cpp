#include "sim/apps/interop/topologies/switch_levels.h"

#include <algorithm>
#include <set>

#include "sim/apps/interop/topologies/disjoint_sets.h"
#include "sim/apps/interop/topologies/fabric_hosts.h"
#include "sim/apps/interop/topologies/import_notes.h"
#include "sim/apps/interop/topologies/most_common.h"

namespace stepcast {
namespace {

class LevelFinder {
 public:
  LevelFinder(FabricSketch& sketch, double port_speed)
      : sketch_(sketch),
        port_speed_(port_speed),
        levels_(sketch.switches.size(), kUnusedSwitch),
        neighbors_(sketch.switches.size()),
        sets_(sketch.switches.size()) {
    for (const CableSketch& cable : sketch.cables) {
      if (cable.a == cable.b) continue;
      ++neighbors_[cable.a][cable.b];
      ++neighbors_[cable.b][cable.a];
    }
    for (const HostSketch& host : sketch.hosts)
      for (const HostPort& port : host.ports) reach(port.leaf, 0);
    for (std::size_t i = 0; i < order_.size(); ++i)  // NOLINT(modernize-loop-convert): it grows.
      for (const auto& neighbor : neighbors_[order_[i]])
        reach(neighbor.first, levels_[order_[i]] + 1);
  }

  SwitchLevels find() {
    remove_dead_ends();
    unite_peers();
    remove_dead_ends();
    warn_of_missing_cables();
    warn_of_slow_cables();
    SwitchLevels result;
    result.group_of.assign(levels_.size(), kUnusedSwitch);
    std::map<std::size_t, std::size_t> numbers;
    for (const std::size_t index : order_) {
      const auto [number, is_new] = numbers.emplace(sets_.find_set(index), numbers.size());
      if (is_new) result.groups.push_back({sketch_.switches[index].name, levels_[index], 0});
      ++result.groups[result.group_of[index] = number->second].switches;
    }
    for (SwitchGroup& group : result.groups)
      if (group.switches > 1) group.name += " and " + std::to_string(group.switches - 1) + " more";
    std::map<std::size_t, std::map<double, std::size_t>> cables;  // cable counts by level and speed
    for (const CableSketch& cable : sketch_.cables) {
      const std::size_t a = result.group_of[cable.a], b = result.group_of[cable.b];
      if (a == b || !is_used(cable)) continue;
      result.links[{std::min(a, b), std::max(a, b)}] += cable.speed;
      ++cables[std::min(levels_[cable.a], levels_[cable.b])][cable.speed];
    }
    for (const auto& [level, counts] : cables) result.cable_speeds[level] = most_common(counts);
    return result;
  }

 private:
  void reach(std::size_t index, std::size_t level) {
    if (levels_[index] != kUnusedSwitch) return;
    levels_[index] = level;
    order_.push_back(index);
  }
  bool is_used(const CableSketch& cable) const {
    return levels_[cable.a] != kUnusedSwitch && levels_[cable.b] != kUnusedSwitch;
  }

  /// Returns the number of cables from the switch `index` to each of its neighbors one level up.
  std::map<std::size_t, std::size_t> uplinks_of(std::size_t index) const {
    std::map<std::size_t, std::size_t> uplinks = neighbors_[index];
    std::erase_if(uplinks,
                  [&](const auto& link) { return levels_[link.first] != levels_[index] + 1; });
    return uplinks;
  }

  /// Merges switches into one group if they have downlinks to the same group.
  void unite_peers() {
    std::map<std::size_t, std::size_t> parent_of;
    std::map<std::size_t, bool> has_one_neighbor;
    for (const std::size_t index : order_)
      for (const auto& link : uplinks_of(index)) {
        // A switch that is linked only to the spines of one pod looks like a core switch, but is a
        // leaf whose hosts were not selected. Do not merge it into the group of core switches.
        const auto [known, is_new] = has_one_neighbor.emplace(link.first, false);
        if (is_new && levels_[index] > 0) known->second = is_linked_only_to(link.first, index);
        if (!known->second)
          sets_.union_set(parent_of.emplace(sets_.find_set(index), link.first).first->second,
                          link.first);
      }
    represent_by_smallest(sets_);
  }

  /// Returns whether all used neighbors of the switch `index` are in the same group as the switch
  /// `member`.
  bool is_linked_only_to(std::size_t index, std::size_t member) {
    return std::ranges::all_of(neighbors_[index], [&](const auto& link) {
      return levels_[link.first] == kUnusedSwitch ||
             sets_.find_set(link.first) == sets_.find_set(member);
    });
  }

  /// Repeatedly removes switch groups that have no hosts and at most one neighboring group, since
  /// no traffic crosses them. An example is a leaf whose hosts were not selected.
  void remove_dead_ends() {
    for (std::size_t before = 0; before != order_.size();) {
      before = order_.size();
      std::map<std::size_t, std::set<std::size_t>> around;
      for (const std::size_t index : order_)
        for (const auto& link : neighbors_[index])
          if (levels_[link.first] != kUnusedSwitch &&
              sets_.find_set(link.first) != sets_.find_set(index))
            around[sets_.find_set(index)].insert(sets_.find_set(link.first));
      std::erase_if(order_, [&](std::size_t index) {
        if (levels_[index] > 0 && around[sets_.find_set(index)].size() < 2)
          levels_[index] = kUnusedSwitch;
        return levels_[index] == kUnusedSwitch;
      });
    }
  }

  /// Warns about switches with fewer uplinks than their peers under the same parent group.
  void warn_of_missing_cables() {
    // Uplink counts, keyed by parent group and then by switch.
    std::map<std::size_t, std::map<std::size_t, std::size_t>> totals;
    for (const std::size_t index : order_)
      for (const auto& [above, count] : uplinks_of(index))
        totals[sets_.find_set(above)][index] += count;
    std::vector<std::string> missing;
    for (const auto& group : totals) {
      // For each uplink count, the number of switches with that count, and one such switch.
      std::map<std::size_t, std::size_t> switches_with, example_with;
      for (const auto& [index, total] : group.second) {
        ++switches_with[total];
        example_with[total] = index;
      }
      const std::size_t usual = most_common(switches_with);
      for (const auto& [index, total] : group.second)
        if (total < usual)
          missing.push_back(missing_uplinks(index, example_with[usual], total, usual));
    }
    warn_of_names(sketch_.warnings, "missing_switch_links",
                  "links between switches are missing: ", missing);
  }

  std::string missing_uplinks(std::size_t index, std::size_t complete, std::size_t total,
                              std::size_t usual) const {
    std::map<std::size_t, std::size_t> own = uplinks_of(index);
    std::vector<std::string> spines;
    for (const auto& [above, count] : uplinks_of(complete))
      if (own[above] < count) spines.push_back(sketch_.switches[above].name);
    return sketch_.switches[index].name + " has " + std::to_string(total) + " of " +
           std::to_string(usual) + " uplinks (too few to " + abridged_names(spines) + ")";
  }

  /// Warns about cables between switches that are slower than the most common speed at their
  /// network tier, or slower than the hosts' ports.
  void warn_of_slow_cables() {
    const auto level_of = [&](const CableSketch& cable) {
      return std::pair(levels_[cable.a] + levels_[cable.b],
                       sketch_.has_speeds ? 0 : sets_.find_set(cable.b));
    };
    std::map<std::pair<std::size_t, std::size_t>, std::map<double, std::size_t>> counts;
    for (const CableSketch& cable : sketch_.cables)
      if (is_used(cable)) ++counts[level_of(cable)][cable.speed];
    std::vector<std::string> slow;
    for (const CableSketch& cable : sketch_.cables) {
      if (!is_used(cable)) continue;
      if (const double usual = std::max(most_common(counts[level_of(cable)]), port_speed_);
          cable.speed < usual)
        slow.push_back(sketch_.switches[cable.a].name + " to " + sketch_.switches[cable.b].name +
                       " (" + slow_speed_text(cable.speed, usual, sketch_) + ")");
    }
    warn_of_names(sketch_.warnings, "slow_switch_links", "links between switches are slow: ", slow);
  }

  FabricSketch& sketch_;
  double port_speed_;
  std::vector<std::size_t> levels_;  ///< the level of each switch
  /// For each switch, the number of cables to each neighbor.
  std::vector<std::map<std::size_t, std::size_t>> neighbors_;
  std::vector<std::size_t> order_;  ///< the switches in use, level by level
  DisjointSets sets_;
};

}  // namespace

SwitchLevels switch_levels(FabricSketch& sketch, double port_speed) {
  return LevelFinder(sketch, port_speed).find();
}

}  // namespace stepcast
