// The parts list of a network: each level's switches, cables and optics. It is counted from the
// same description as the simulated links, without building or analyzing their graph.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// The switches of one part on one level, in all planes.
struct SwitchTier {
  int level = 1;     ///< 1 for the switches that NICs are plugged into
  std::string name;  ///< the tier's label, such as "leaf", "spine", "core", "router", "inside leaf"
  NetworkPart part;
  std::int64_t count = 0;
  std::int64_t links = 0;     ///< the cables that end at these switches
  double fullest = 0;         ///< the port utilization of the most loaded switch, at most 1
  bool is_dragonfly = false;  ///< The switches on level 1 are then called routers.
};

/// The ends that the cables of a tier have at the NICs or at one tier of switches.
struct CableEnds {
  std::optional<std::size_t> switches;  ///< an index into PartsList::switches; nothing for NICs
  std::int64_t links = 0;
  std::optional<NetworkPart> transceiver{};  ///< nothing for copper
  std::int64_t transceivers = 0;
};

/// The cables of one speed between two levels, in all planes.
struct CableTier {
  CableRun run = CableRun::kNic;
  std::string name;   ///< the tier's label, such as "NIC to leaf"
  BytesPerSec speed;  ///< the bandwidth of one cable
  NetworkPart cable;
  double length_m = 0;  ///< 0 if it is not stated
  /// Whether the simulated graph has these links. The others are inside a non-blocking switch of
  /// the graph that takes several physical ones, and never limit a transfer.
  bool is_simulated = true;
  std::int64_t count = 0;
  std::vector<CableEnds> ends{};
};

/// One line item of the parts list, as in a vendor's price quote.
struct PartsLine {
  std::string level;  ///< the name of a SwitchTier or a CableTier, or "node"
  NetworkPart part;
  std::int64_t count = 0;

  Dollars price() const { return part.price * static_cast<double>(count); }
  Watts power() const { return part.power * static_cast<double>(count); }
};

struct PartsList {
  std::vector<SwitchTier> switches;
  std::vector<CableTier> cables;
  /// The switches, cables and optics as lines of a quote, from the NICs upwards.
  std::vector<PartsLine> lines;
  /// The servers, if their price is known, and their NICs, which that price includes. They are no
  /// part of the network's price and power.
  std::vector<PartsLine> node_lines;
  /// Each warning names a part of the topology that cannot be built as described, its substitute in
  /// the list, and a setting that would fit.
  std::vector<Note> warnings;
  bool lacks_ports = false;  ///< whether a warning is about a switch with too few ports
  std::vector<std::string>
      notes;  ///< remarks on a network that can be built, but may not be what the user meant

  std::int64_t count(PartType type) const;  ///< Returns the number of such parts in `lines`.
  Dollars price() const;
  Watts power() const;  ///< Returns the power that the parts draw, without facility overhead.
  /// Returns the number of switches on each level, from level 1 on.
  std::vector<std::int64_t> switches_by_level() const;
};

/// Lists what connects the first `num_gpus` GPUs, in whole nodes, as if the network were built for
/// them alone. One node needs no network, and WAN links are not listed. A level that would join
/// only one leaf or one pod is omitted. The time is linear in the number of NICs.
PartsList list_parts(const Topology& topology, std::int64_t num_gpus);

}  // namespace stepcast
