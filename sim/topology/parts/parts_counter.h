// Collects a parts list switch by switch. A caller declares each tier of cables, and then adds the
// NICs and switches at both of its ends. The counter derives the cables and optics from the ends.
#pragma once

#include <vector>

#include "sim/topology/parts/parts_list.h"
#include "sim/topology/parts/sizing.h"

namespace stepcast {

/// A number of cable ends that belong to one CableTier.
struct TierEnds {
  std::size_t tier = 0;  ///< the CableTier of these cable ends, as an index into PartsList::cables
  std::int64_t links = 0;
};

/// Describes a group of switches to add to the parts list: their level in the network and their
/// switch model.
struct SwitchPlace {
  int level = 1;
  std::string name;
  const NetworkPart* part = nullptr;
  std::int64_t copies = 1;  ///< the number of times to add the group, such as once per plane or pod
  bool is_dragonfly = false;
};

/// Returns the name of a level of a Clos network: "leaf" for 1, then "spine" and "core".
std::string clos_level_name(int level);

class PartsCounter {
 public:
  explicit PartsCounter(const NetworkHardware& hardware) : hardware_(hardware) {}

  /// Starts counting a new fabric. `switches` must stay alive until the next call of
  /// begin_fabric().
  void begin_fabric(const FabricSwitches& switches) { switches_ = &switches; }

  /// Returns the index of the cable tier with this name and speed, adding the tier if it does not
  /// exist. `is_near` marks short links, which default to copper (see choose_cable()).
  std::size_t cable_tier(CableRun run, const std::string& name, BytesPerSec speed,
                         bool is_simulated, bool is_near = false);

  /// Adds `nodes` nodes with `nics` NICs each. `of_nic` are the cable ends at one NIC.
  void add_nodes(std::int64_t nodes, std::int64_t nics, TierEnds of_nic);

  /// Returns the port utilization of the most loaded switch if `count` switches share the cable
  /// ends `ends` evenly.
  double load(const NetworkPart& part, std::int64_t count, const std::vector<TierEnds>& ends) const;
  bool fits(const NetworkPart& part, std::int64_t count, const std::vector<TierEnds>& ends) const;

  /// Adds `count` switches that share the cable ends `ends` evenly. They must have enough ports.
  void add_switches(const SwitchPlace& place, std::int64_t count,
                    const std::vector<TierEnds>& ends);

  /// Returns the smallest number of spines that have enough ports for `ends`. The number is rounded
  /// up to a divisor of `uplinks`, the uplink count of each switch below, so that all spines carry
  /// equal traffic. It is not rounded if that would at least double it. A result above `uplinks`
  /// means that a switch below cannot connect to every spine.
  std::int64_t spines_for(const NetworkPart& part, const std::vector<TierEnds>& ends,
                          std::int64_t uplinks) const;

  /// The switches or pods that the next level of switches has to connect.
  struct Children {
    std::int64_t count = 0;
    std::int64_t uplinks = 0;  ///< the uplinks of each child; the last pod may have fewer
    TierEnds ends;             ///< the uplinks of all children together
    bool are_leaves = true;
    std::int64_t rails = 1;  ///< the number of rails, among which the leaves are divided equally
  };
  /// Adds the switches that connect `children` in a non-blocking network. One level suffices if a
  /// switch has a port for every child. Otherwise several levels are added, with separate pods for
  /// each rail, so that traffic within a rail avoids the core, as in NVIDIA's DGX SuperPOD.
  ///
  /// `place` describes the lowest level to add. If `is_inner` is set, the higher levels are also
  /// listed under the level and name of `place`.
  void add_top(SwitchPlace place, Children children, bool is_inner = false);

  /// Adds one logical non-blocking switch with the cable ends `ends`. If a single physical switch
  /// has too few ports, builds a folded Clos network, with the model `upper` in its upper levels.
  /// If `is_inner` is set, those levels are listed under the level of `place`. Returns the number
  /// of physical switches per logical switch.
  std::int64_t add_logical_switch(const SwitchPlace& place, const NetworkPart& upper,
                                  const std::vector<TierEnds>& ends, bool is_inner);

  void warn(Note warning, bool lacks_ports);

  /// Returns the list, and leaves the counter empty.
  PartsList finish();

 private:
  std::size_t switch_tier(const SwitchPlace& place);
  /// Adds the cable ends `added` and their transceivers to the parts list. `cages` is the switch
  /// model whose sockets the transceivers must fit, or null. A transceiver has `links_each` ports.
  void add_ends(TierEnds added, std::optional<std::size_t> switches, const NetworkPart* cages,
                std::int64_t links_each, std::int64_t transceivers);
  void add_one_switch(std::size_t switches, std::int64_t copies, const std::vector<TierEnds>& ends);
  std::int64_t links_per_transceiver(const NetworkPart* cages, std::size_t tier) const;
  double load_of_one(const NetworkPart& part, const std::vector<TierEnds>& ends) const;
  void add_lines();

  const NetworkHardware& hardware_;
  const FabricSwitches* switches_ = nullptr;
  PartsList list_;
};

}  // namespace stepcast
