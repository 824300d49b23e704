// The parts list of a network: each level's switches, cables and optics. The parts are counted from
// the same topology description that the simulator uses, without building or analyzing the graph of
// links.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// All switches of one model on one level of the network, counted over all planes.
struct SwitchTier {
  int level = 1;     ///< 1 for the switches that NICs are plugged into
  std::string name;  ///< the tier's label, such as "leaf", "spine", "core", "router", "inside leaf"
  NetworkPart part;
  std::int64_t count = 0;
  std::int64_t links = 0;     ///< the number of cables that end at these switches
  double fullest = 0;         ///< the port utilization of the most loaded switch, at most 1
  bool is_dragonfly = false;  ///< if set, level-1 switches are called routers instead of leaves
};

/// The cable ends and transceivers on one side of a CableTier: either at the NICs, or at one tier
/// of switches.
struct CableEnds {
  /// The tier of switches at this end, as an index into PartsList::switches; nullopt for NICs.
  std::optional<std::size_t> switches;
  std::int64_t links = 0;
  std::optional<NetworkPart> transceiver{};  ///< the transceiver model; nullopt for copper cables
  std::int64_t transceivers = 0;
};

/// All cables of one speed between two levels of the network, such as leaf to spine, counted over
/// all network planes.
struct CableTier {
  CableRun run = CableRun::kNic;
  std::string name;   ///< the tier's label, such as "NIC to leaf"
  BytesPerSec speed;  ///< the bandwidth of one cable
  NetworkPart cable;
  double length_m = 0;  ///< the cable length in meters; 0 if not specified
  /// Whether these cables are links of the simulated network. It is false for cables inside a
  /// logical non-blocking switch that is built from several physical switches, because they never
  /// limit a transfer.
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
  /// The line items for the switches, cables and optics, ordered from the NICs to the top level of
  /// switches.
  std::vector<PartsLine> lines;
  /// The line items for the servers (if their price is known) and their NICs. The server price
  /// includes the NICs. price() and power() do not count these lines.
  std::vector<PartsLine> node_lines;
  /// One warning for each element of the topology that cannot be built as described. It names the
  /// element, what the parts list contains instead, and a setting that would make it buildable.
  std::vector<Note> warnings;
  /// Whether any entry of `warnings` reports a switch with too few ports.
  bool lacks_ports = false;
  std::vector<Note>
      notes;  ///< remarks on a network that can be built, but may not be what the user meant

  /// Returns the total number of parts of `type` in `lines`.
  std::int64_t count(PartType type) const;
  Dollars price() const;
  Watts power() const;  ///< Returns the power that the parts draw, without facility overhead.
  /// Returns the number of switches on each level, from level 1 on.
  std::vector<std::int64_t> switches_by_level() const;
};

/// Lists the switches, cables and optics that connect the nodes of the first `num_gpus` GPUs, as if
/// the network were built for those nodes alone. A single node needs no network, and WAN links are
/// not listed. A switch level that would connect only one leaf or one pod is omitted. The running
/// time is linear in the number of NICs.
PartsList list_parts(const Topology& topology, std::int64_t num_gpus);

}  // namespace stepcast
