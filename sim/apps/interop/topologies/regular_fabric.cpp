#include "sim/apps/interop/topologies/regular_fabric.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/interop/topologies/disjoint_sets.h"
#include "sim/apps/interop/topologies/fabric_hosts.h"
#include "sim/apps/interop/topologies/import_notes.h"
#include "sim/apps/interop/topologies/most_common.h"
#include "sim/topology/shapes/leaf_spine.h"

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

constexpr double kSumRoundoff = 1e-9;

bool is_same_bandwidth(double a, double b) { return std::abs(a - b) <= kSumRoundoff * b; }

std::size_t max_nics_of_node(const FabricSketch& sketch) {
  std::size_t nics = 0;
  for (const HostSketch& host : sketch.hosts) nics = std::max(nics, host.ports.size());
  return nics;
}

/// Describes how NICs are assigned to leaf switches. LeafMap (leaf_spine.h) computes each NIC's
/// leaf from `rails` and `nics_per_leaf`.
struct LeafLayout {
  std::size_t rails = 1, nics_per_leaf = 0;
  std::vector<std::size_t> groups = {};  ///< for each leaf, its index in SwitchLevels::groups
};

/// Returns a fabric in which only the kind, the number of rails and the leaf size are set.
RegularFabric fabric_of_leaves(std::size_t nics, std::size_t rails, std::size_t nics_per_leaf) {
  RegularFabric fabric{rails > 1 ? "rail_optimized" : "fat_tree"};
  if (rails > 1 && rails < nics) fabric.fields.emplace_back("rails", static_cast<double>(rails));
  const std::size_t per_rail = nics / rails;
  const bool has_whole_nodes = nics_per_leaf % per_rail == 0;
  const std::size_t size = has_whole_nodes ? nics_per_leaf / per_rail : nics_per_leaf;
  fabric.fields.emplace_back(has_whole_nodes ? "nodes_per_leaf" : "nics_per_leaf",
                             static_cast<double>(size));
  return fabric;
}

class RegularityTest {
 public:
  explicit RegularityTest(const WiredNodes& nodes)
      : nodes_(nodes),
        hosts_(nodes.sketch.hosts),
        groups_(nodes.levels.groups),
        nics_(max_nics_of_node(nodes.sketch)),
        parents_(groups_.size(), kUnusedSwitch),
        uplinks_(groups_.size()) {
    for (const auto& [ends, speed] : nodes.levels.links) {
      is_tree_ = is_tree_ && groups_[ends.first].level < groups_[ends.second].level;
      parents_[ends.first] = ends.second;
      uplinks_[ends.first] = speed;
    }
  }

  std::optional<RegularFabric> find() {
    if (groups_.size() == 1) return RegularFabric{"single_switch"};
    order_nodes(false);
    if (!is_tree_ || groups_.back().level > 2) return std::nullopt;
    const std::vector<HostSketch> by_leaf = hosts_;
    order_nodes(true);
    if (auto fabric = in_this_order()) return fabric;
    for (HostSketch& host : hosts_) interleave_leaves(host);
    if (auto fabric = in_this_order()) {
      nodes_.sketch.notes.push_back(assumption_note(
          "renumbered_nics",
          "a node's NICs are renumbered so that consecutive ones are on different rails"));
      return fabric;
    }
    // Retry with the nodes in plain leaf order. If a node's NICs span several leaves,
    // order_nodes(true) may have misjudged which leaves are partly filled.
    hosts_ = by_leaf;
    return in_this_order();
  }

 private:
  std::size_t group_of(const HostPort& port) const { return nodes_.levels.group_of[port.leaf]; }
  std::size_t groups_at(std::size_t level) const {
    return static_cast<std::size_t>(std::ranges::count(groups_, level, &SwitchGroup::level));
  }

  /// Sorts the nodes by leaf switch. If `puts_short_last` is true, partly filled leaves and pods go
  /// last, because a RegularFabric can represent them only in that position.
  void order_nodes(bool puts_short_last) {
    std::map<std::size_t, std::int64_t> sizes;
    if (puts_short_last)
      for (const HostSketch& host : hosts_) {
        const std::size_t leaf = group_of(host.ports.front());
        sizes[leaf] += std::ssize(host.ports);
        sizes[parents_[leaf]] += std::ssize(host.ports);
      }
    std::ranges::stable_sort(hosts_, {}, [&](const HostSketch& host) {
      const std::size_t leaf = group_of(host.ports.front());
      return std::tuple(-sizes[parents_[leaf]], parents_[leaf], -sizes[leaf], leaf);
    });
  }

  /// Reorders the host's NICs round-robin over their leaves. For example, NICs on the leaves A, A,
  /// B, B become A, B, A, B.
  void interleave_leaves(HostSketch& host) const {
    std::map<std::size_t, std::size_t> seen;
    std::map<std::pair<std::size_t, std::size_t>, HostPort> ordered;
    for (const HostPort& port : host.ports)
      ordered[{seen[group_of(port)]++, group_of(port)}] = port;
    host.ports.clear();
    for (const auto& port : ordered) host.ports.push_back(port.second);
  }

  /// Returns the regular layout with `rails` rails if it assigns every NIC to the leaf that the NIC
  /// is actually cabled to. Otherwise returns nothing.
  std::optional<LeafLayout> layout_with(std::size_t rails) const {
    LeafLayout layout{.rails = rails};
    // Find the leaf size by counting the NICs of rail 0, node by node, until one is on a different
    // leaf. A node with fewer NICs than the others is counted as if it had all of them.
    const std::size_t per_rail = nics_ / rails, first = group_of(hosts_.front().ports.front());
    for (std::size_t& i = layout.nics_per_leaf; i < hosts_.size() * per_rail; ++i) {
      const std::vector<HostPort>& ports = hosts_[i / per_rail].ports;
      const std::size_t nic = i % per_rail * rails;
      if (nic < ports.size() && group_of(ports[nic]) != first) break;
    }
    const LeafMap map({.rails = static_cast<std::int64_t>(rails),
                       .nics_per_leaf = static_cast<std::int64_t>(layout.nics_per_leaf)},
                      static_cast<std::int64_t>(nics_));
    const std::size_t leaves = groups_at(0);
    if (map.count_leaves(std::ssize(hosts_)) != static_cast<std::int64_t>(leaves))
      return std::nullopt;
    layout.groups.assign(leaves, kUnusedSwitch);
    for (std::int64_t node = 0; node < std::ssize(hosts_); ++node) {
      std::int64_t nic = 0;
      for (const HostPort& port : hosts_[static_cast<std::size_t>(node)].ports) {
        std::size_t& group = layout.groups[static_cast<std::size_t>(map.leaf_of({node, nic++}))];
        if (group != kUnusedSwitch && group != group_of(port)) return std::nullopt;
        group = group_of(port);
      }
    }
    // The loop has mapped each leaf of the layout to one actual leaf switch (level-0 group). The
    // mapping is one to one, because every actual leaf has a NIC and the two leaf counts are equal.
    return layout;
  }

  std::optional<RegularFabric> in_this_order() const {
    for (std::size_t rails = 1; rails <= nics_; ++rails)
      if (const auto layout = nics_ % rails == 0 ? layout_with(rails) : std::nullopt)
        return with_layout(*layout);
    return std::nullopt;
  }

  std::optional<RegularFabric> with_layout(const LeafLayout& layout) const {
    const std::size_t top = groups_.back().level;
    if (top == 0 && groups_.size() == layout.rails)
      return RegularFabric{"rail_only", {{"rails", static_cast<double>(layout.rails)}}};
    const bool is_rail_only = top == 1 && groups_at(1) > 1;
    if (top == 0 || (is_rail_only ? !has_spines_by_rail(layout) : groups_at(top) > 1))
      return std::nullopt;
    const std::size_t split = rails_in_one_leaf(nodes_);
    RegularFabric fabric =
        fabric_of_leaves(nics_, layout.rails * split, layout.nics_per_leaf / split);
    if (is_rail_only) fabric.kind = "rail_only";
    const double uplink = add_uplinks(layout, fabric);
    if (uplink == 0 || (top == 2 && !add_pods(layout, uplink, split, fabric))) return std::nullopt;
    add_spines(fabric);
    if (nodes_.planes > 1) fabric.fields.emplace_back("planes", static_cast<double>(nodes_.planes));
    return fabric;
  }

  bool has_spines_by_rail(const LeafLayout& layout) const {
    for (std::size_t leaf = 0; leaf < layout.groups.size(); ++leaf)
      if (parents_[layout.groups[leaf]] != parents_[layout.groups[leaf % layout.rails]])
        return false;
    return groups_at(1) == layout.rails;
  }

  /// Adds the leaves' oversubscription and uplink faults to `fabric`, and returns the total uplink
  /// bandwidth of a healthy leaf. Returns 0 if the oversubscription is out of range, or if the
  /// differences between leaves cannot be represented as faults.
  double add_uplinks(const LeafLayout& layout, RegularFabric& fabric) const {
    double most = 0;
    for (const std::size_t group : layout.groups) most = std::max(most, uplinks_[group]);
    const double ratio = nodes_.nic * static_cast<double>(layout.nics_per_leaf) / most;
    if (ratio < kOversubscription.min || ratio > kOversubscription.max) return 0;
    fabric.fields.emplace_back("oversubscription", ratio);
    const double cable = nodes_.levels.cable_speeds.at(0);
    const bool has_cables = nodes_.sketch.has_speeds &&
                            is_same_bandwidth(std::round(most / cable) * cable, most) &&
                            most / cable <= kMaxUplinks;
    if (has_cables &&
        (cable != nodes_.port || cable != nodes_.nic / static_cast<double>(nodes_.planes)))
      fabric.fields.emplace_back("uplink_bandwidth", gigabits_text(cable));
    for (std::size_t leaf = 0; leaf < layout.groups.size(); ++leaf) {
      const std::size_t group = layout.groups[leaf];
      if (is_same_bandwidth(uplinks_[group], most)) continue;
      if (!has_cables || nodes_.planes > 1 || 2 * uplinks_[group] < most) return 0;
      const double missing = (most - uplinks_[group]) / cable;
      const double failed = std::floor(missing + kSumRoundoff), speed = 1 - (missing - failed);
      if (failed > 0)
        fabric.faults.push_back({leaf, static_cast<std::size_t>(failed), 0, groups_[group].name});
      if (speed < 1 - kSumRoundoff) fabric.faults.push_back({leaf, 1, speed, groups_[group].name});
    }
    return most;
  }

  /// Records the number of physical spines per pod, if it is the same in all pods.
  void add_spines(RegularFabric& fabric) const {
    std::set<std::size_t> counts;
    for (const SwitchGroup& group : groups_)
      if (group.level == 1) counts.insert(group.switches);
    if (nodes_.sketch.has_speeds && counts.size() == 1 && *counts.begin() % nodes_.planes == 0) {
      const std::size_t spines = *counts.begin() / nodes_.planes;
      fabric.fields.emplace_back("spines", static_cast<double>(spines));
    }
  }

  bool add_pods(const LeafLayout& layout, double uplink, std::size_t split,
                RegularFabric& fabric) const {
    std::map<std::size_t, std::size_t> sizes;
    for (const std::size_t group : layout.groups) ++sizes[parents_[group]];
    const std::size_t first = parents_[layout.groups.front()], size = sizes[first];
    if (first == kUnusedSwitch || sizes.size() != (layout.groups.size() - 1) / size + 1)
      return false;
    for (const auto& pod : sizes)
      if (pod.first == kUnusedSwitch || pod.second > size ||
          !is_same_bandwidth(uplinks_[pod.first], uplinks_[first]))
        return false;
    const double ratio = static_cast<double>(size) * uplink / uplinks_[first];
    if (ratio < kOversubscription.min || ratio > kOversubscription.max) return false;
    bool is_in_order = true;
    for (std::size_t leaf = 0; leaf < layout.groups.size(); ++leaf)
      if (parents_[layout.groups[leaf]] != parents_[layout.groups[leaf - leaf % size]])
        is_in_order = false;
    if (!is_in_order && ratio > 1 + kSumRoundoff) return false;
    if (!is_in_order)
      nodes_.sketch.notes.push_back(assumption_note(
          "renumbered_leaves",
          "the pods are written with consecutive leaves; the core is non-blocking, so that changes "
          "no bandwidth"));
    fabric.fields.emplace_back("leaves_per_pod", static_cast<double>(size * split));
    fabric.fields.emplace_back("spine_oversubscription", ratio);
    const std::map<std::size_t, double>& cables = nodes_.levels.cable_speeds;
    if (nodes_.sketch.has_speeds && cables.at(1) != cables.at(0))
      fabric.fields.emplace_back("spine_uplink_bandwidth", gigabits_text(cables.at(1)));
    return true;
  }

  const WiredNodes& nodes_;
  std::vector<HostSketch>& hosts_;
  const std::vector<SwitchGroup>& groups_;
  std::size_t nics_;                  ///< number of NICs in the largest node
  std::vector<std::size_t> parents_;  ///< the parent of each switch group
  std::vector<double> uplinks_;       ///< the bandwidth to the parent, by group
  bool is_tree_ = true;               ///< false if a link joins two groups of the same level
};

}  // namespace

SwitchLevels switch_levels(FabricSketch& sketch, double port_speed) {
  return LevelFinder(sketch, port_speed).find();
}

std::size_t rails_in_one_leaf(const WiredNodes& nodes) {
  std::map<std::size_t, std::size_t> nics_on;
  std::size_t fullest = 0;
  for (const HostSketch& host : nodes.sketch.hosts)
    for (const HostPort& port : host.ports) {
      if (port.leaf != host.ports.front().leaf) return 1;
      fullest = std::max(fullest, ++nics_on[port.leaf]);
    }
  const std::size_t nics = max_nics_of_node(nodes.sketch);
  for (std::size_t rails = 1; rails <= nics && nics_on.size() > 1; ++rails)
    if (nics % rails == 0 && fullest <= rails * nodes.max_nics_per_leaf) return rails;
  return 1;
}

std::optional<RegularFabric> regular_fabric(const WiredNodes& nodes) {
  return RegularityTest(nodes).find();
}

RegularFabric approximate_fabric(const WiredNodes& nodes) {
  const std::size_t nics = max_nics_of_node(nodes.sketch);
  std::map<std::size_t, std::size_t> nics_on, nodes_with, leaves_with;
  double down = 0, up = 0;
  for (const HostSketch& host : nodes.sketch.hosts) {
    std::set<std::size_t> leaves;
    for (const HostPort& port : host.ports) ++nics_on[*leaves.insert(port.leaf).first];
    ++nodes_with[leaves.size()];
    down += nodes.nic * static_cast<double>(host.ports.size());
  }
  for (const auto& leaf : nics_on) ++leaves_with[leaf.second];
  for (const auto& [ends, speed] : nodes.levels.links)
    if (nodes.levels.groups[ends.first].level == 0) up += speed;
  const std::size_t rails = nics % most_common(nodes_with) == 0 ? most_common(nodes_with) : 1;
  const std::size_t split = rails_in_one_leaf(nodes);
  RegularFabric fabric = fabric_of_leaves(nics, rails * split, most_common(leaves_with) / split);
  fabric.fields.emplace_back("oversubscription", std::clamp(down / up, 1.0, kOversubscription.max));
  return fabric;
}

}  // namespace stepcast
