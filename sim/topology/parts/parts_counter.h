// Collects a parts list switch by switch. A caller declares each tier of cables, and then adds the
// NICs and switches at both of its ends. The counter derives the cables and optics from the ends.
#pragma once

#include <vector>

#include "sim/topology/parts/parts_list.h"
#include "sim/topology/parts/sizing.h"

namespace stepcast {

/// A number of cable ends that belong to one CableTier.
struct TierEnds {
  std::size_t tier = 0;  ///< an index into PartsList::cables
  std::int64_t links = 0;
};

/// The level, name and part of the switches that are to be added.
struct SwitchPlace {
  int level = 1;
  std::string name;
  const NetworkPart* part = nullptr;
  std::int64_t copies = 1;  ///< identical sets, such as planes or pods
  bool is_dragonfly = false;
};

/// Returns the name of a level of a Clos network: "leaf" for 1, then "spine" and "core".
std::string clos_level_name(int level);

class PartsCounter {
 public:
  explicit PartsCounter(const NetworkHardware& hardware) : hardware_(hardware) {}

  /// Begins a fabric. The switches must live until the next call.
  void begin_fabric(const FabricSwitches& switches) { switches_ = &switches; }

  /// Returns the index of the tier with this name and speed, which is added if it is new.
  /// `is_near` is as in choose_cable().
  std::size_t cable_tier(CableRun run, const std::string& name, BytesPerSec speed,
                         bool is_simulated, bool is_near = false);

  /// Adds the NICs of `nodes` nodes. `ends` are the cable ends at one node.
  void add_nodes(std::int64_t nodes, TierEnds ends);

  /// Returns the port utilization of the most loaded switch if `count` switches share the cable
  /// ends `ends` evenly.
  double load(const NetworkPart& part, std::int64_t count, const std::vector<TierEnds>& ends) const;
  bool fits(const NetworkPart& part, std::int64_t count, const std::vector<TierEnds>& ends) const;

  /// Adds `count` switches that share the cable ends `ends` evenly. They must have enough ports.
  void add_switches(const SwitchPlace& place, std::int64_t count,
                    const std::vector<TierEnds>& ends);

  /// Returns the fewest spines that have enough ports for `ends`, if every switch below connects to
  /// each spine with at least one of its `uplinks` cables. The number is rounded up to a divisor of
  /// `uplinks`, so that all spines carry the same traffic, unless that would double it. Returns
  /// more than `uplinks` if there is no such number.
  std::int64_t spines_for(const NetworkPart& part, const std::vector<TierEnds>& ends,
                          std::int64_t uplinks) const;

  /// The switches or pods that the next level of switches has to connect.
  struct Children {
    std::int64_t count = 0;
    std::int64_t uplinks = 0;  ///< the uplinks of each child; the last pod may have fewer
    TierEnds ends;             ///< all of their uplinks
    bool are_leaves = true;
    std::int64_t rails = 1;  ///< the number of rails, among which the leaves are divided equally
  };
  /// Joins the children without blocking, by one level of switches if each has a port for every
  /// child, and else by several. Each rail then has separate pods, so that its traffic stays
  /// below the core, as in NVIDIA's DGX SuperPOD. `place` names the lowest level. With `is_inner`,
  /// all switches keep its level and name.
  void add_top(SwitchPlace place, Children children, bool is_inner = false);

  /// Adds one non-blocking switch with `ends`. If one part lacks the ports, it is a folded Clos
  /// network, whose upper levels count as `place`'s level if `is_inner`. Returns the number of
  /// physical switches in one copy.
  std::int64_t add_logical_switch(const SwitchPlace& place, const NetworkPart& upper,
                                  const std::vector<TierEnds>& ends, bool is_inner);

  void warn(Note warning, bool lacks_ports);

  /// Returns the list, and leaves the counter empty.
  PartsList finish();

 private:
  std::size_t switch_tier(const SwitchPlace& place);
  /// Adds cable ends with their transceivers. These fit the cages of the switch `cages`, or have a
  /// single port if it is null.
  void add_ends(TierEnds added, std::optional<std::size_t> switches, const NetworkPart* cages,
                std::int64_t transceivers);
  void add_one_switch(std::size_t switches, std::int64_t copies, const std::vector<TierEnds>& ends);
  std::int64_t links_per_transceiver(const NetworkPart* cages, std::size_t tier) const;
  double load_of_one(const NetworkPart& part, const std::vector<TierEnds>& ends) const;
  void add_lines();

  const NetworkHardware& hardware_;
  const FabricSwitches* switches_ = nullptr;
  PartsList list_;
};

}  // namespace stepcast
