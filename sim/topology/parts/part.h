// A part that a vendor sells, and the user's choices among such parts. The shipped ones are in
// topologies/parts/parts.json.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/quantity.h"

namespace stepcast {

enum class PartType : std::uint8_t { kSwitch, kTransceiver, kCable, kNic, kServer };
enum class Medium : std::uint8_t { kCopper, kMultimode, kSingleMode };

enum class PriceOrigin : std::uint8_t {
  kAssumed,
  kPublic,  ///< from a dated public source
  kQuoted,  ///< from the user
};

/// One way to divide the capacity of a switch into ports. A switch can mix its modes.
struct PortMode {
  BytesPerSec speed;
  std::int64_t count = 0;
  bool operator==(const PortMode&) const = default;
};

struct NetworkPart {
  std::string name;  ///< the part's name in the catalog, such as "qm9700"
  PartType type = PartType::kSwitch;
  std::string description{};

  std::string network{};  ///< a switch's technology, such as "infiniband" (NetworkKind::switches)
  std::vector<PortMode> modes{};         ///< a switch's port modes, the slowest first
  std::int64_t cages = 0;                ///< a switch's connectors, each for one transceiver
  std::vector<BytesPerSec> usual_for{};  ///< the NIC speeds for which a switch is the default

  /// The sum over the ports of a transceiver, a copper cable or a NIC; 0 for fiber.
  BytesPerSec bandwidth{};
  std::int64_t ports = 1;  ///< the most links that end at one transceiver
  Medium medium = Medium::kMultimode;
  double reach_m = 0;  ///< the maximum link length of a transceiver or a copper cable, in meters

  Watts power{};  ///< the typical power draw; for a switch, without its transceivers
  Dollars price{};
  PriceOrigin origin = PriceOrigin::kAssumed;
  std::string price_valid_on{}, price_source{};
  std::string half_of{};  ///< the twin-port transceiver of which this part is one port, or empty
  bool operator==(const NetworkPart&) const = default;
};

/// The links of a fabric that share a medium and a length.
enum class CableRun : std::uint8_t {
  kNic,     ///< from NICs to their switches
  kLeaf,    ///< from leaves to spines, or between the routers of a dragonfly's group
  kSpine,   ///< from spines to the core, and above
  kGlobal,  ///< between the groups of a dragonfly or the pods of a full mesh
};
inline constexpr std::size_t kCableRuns = 4;

struct CableChoice {
  std::optional<Medium> medium{};
  double length_m = 0;  ///< 0 if it is not stated
  bool operator==(const CableChoice&) const = default;
};

/// A topology's `network_hardware`: the parts that are bought, and the user's prices.
struct NetworkHardware {
  std::string leaf_switch{};   ///< a part's name; empty for the usual one
  std::string spine_switch{};  ///< for the levels above the leaves; empty for the leaves' part
  /// The radix of a switch that is not in the catalog; 0 if it is not stated.
  std::int64_t switch_ports = 0;
  /// The speed of the links to NICs; 0 means the port speed of the fastest NIC.
  BytesPerSec port_bandwidth{};
  bool copper_to_nics = false;  ///< makes copper the default for NICs and inside dragonfly groups
  bool twin_port_nics = false;  ///< two NICs of a server share one transceiver, as in a DGX H100
  std::array<CableChoice, kCableRuns> cables{};  ///< indexed by CableRun
  /// The user's own parts, and shipped parts with the user's prices. They hide shipped ones.
  std::vector<NetworkPart> parts{};
  /// The switches that the network designer may choose; empty for all.
  std::vector<std::string> switches_on_offer{};

  // These figures hold for every switch, every cable and each end of every optical cable.
  DollarsPerHour price_per_switch_hour{}, price_per_cable_hour{}, price_per_transceiver_hour{};
  std::optional<Dollars> switch_price{}, cable_price{}, transceiver_price{};
  Watts switch_power{};  ///< the power of one switch, without its transceivers
  Watts transceiver_power{};

  /// Returns whether jobs pay for the network in addition to their rent.
  bool has_costs() const {
    return price_per_switch_hour + price_per_cable_hour + price_per_transceiver_hour >
               DollarsPerHour{} ||
           switch_power + transceiver_power > Watts{};
  }
  /// Returns whether the switch is described by its figures, and not taken from the catalog.
  bool describes_switch() const {
    return leaf_switch.empty() && (switch_ports > 0 || switch_price || switch_power > Watts{} ||
                                   price_per_switch_hour > DollarsPerHour{});
  }
  /// Returns whether the user states a price or power per cable end, which rules out twin-port
  /// transceivers.
  bool counts_cable_ends() const {
    return transceiver_price || transceiver_power > Watts{} ||
           price_per_transceiver_hour > DollarsPerHour{};
  }
  bool operator==(const NetworkHardware&) const = default;
};

}  // namespace stepcast
