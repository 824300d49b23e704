// Collects a parts list switch by switch. A caller declares each tier of cables, and then adds the
// NICs and switches at both of its ends. The counter derives the cables and optics from the ends.
#pragma once

#include <vector>

#include "sim/topology/parts/parts_list.h"
#include "sim/topology/parts/sizing.h"

namespace stepcast {

/// Ends of the cables of one tier.
struct TierEnds {
  std::size_t tier = 0;  ///< an index into PartsList::cables
  std::int64_t links = 0;
};

/// Where switches are added.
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

  /// Adds the NICs of `nodes` nodes, each of which has `ends`.
  void add_nodes(std::int64_t nodes, TierEnds ends);

  /// Returns the used fraction of the most loaded of `count` switches that divide `ends` evenly.
  double load(const NetworkPart& part, std::int64_t count, const std::vector<TierEnds>& ends) const;
  bool fits(const NetworkPart& part, std::int64_t count, const std::vector<TierEnds>& ends) const;

  /// Adds `count` switches that divide `ends` evenly, and must have the ports for that.
  void add_switches(const SwitchPlace& place, std::int64_t count,
                    const std::vector<TierEnds>& ends);

  /// Returns the fewest switches with the ports for `ends`, to each of which every switch below
  /// has one or more of its `uplinks` cables. The number is rounded up to a divisor of `uplinks`,
  /// so that all carry the same traffic, unless that would double it. Returns more than `uplinks`
  /// if there is no such number.
  std::int64_t spines_for(const NetworkPart& part, const std::vector<TierEnds>& ends,
                          std::int64_t uplinks) const;

  /// The switches of one level, or its pods, that are yet to be joined.
  struct Children {
    std::int64_t count = 0;
    std::int64_t uplinks = 0;  ///< of each; the last pod may have fewer
    TierEnds ends;             ///< all of their uplinks
    bool are_leaves = true;
    std::int64_t rails = 1;  ///< each of which has as many of the leaves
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
  /// The transceivers are those that fit the switch `cages`, or single-port ones if it is null.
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
