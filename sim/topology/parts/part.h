// Types that describe purchasable network hardware ("parts"), and the user's selection of parts and
// prices. The built-in parts are in topologies/parts/.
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

/// One port configuration of a switch, such as 64 ports of 400 Gb/s. A switch can use ports of
/// several modes at the same time.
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
  std::vector<PortMode> modes{};  ///< a switch's port modes, the slowest first
  /// A switch's number of connectors (cages), each of which holds one transceiver.
  std::int64_t cages = 0;
  std::vector<BytesPerSec> usual_for{};  ///< the NIC speeds for which a switch is the default

  /// The total bandwidth over all ports of a transceiver, a copper cable or a NIC; 0 for a fiber
  /// cable.
  BytesPerSec bandwidth{};
  std::int64_t ports = 1;  ///< the maximum number of links that one transceiver carries
  Medium medium = Medium::kMultimode;
  double reach_m = 0;  ///< the maximum link length of a transceiver or a copper cable, in meters

  Watts power{};  ///< the typical power draw; for a switch, without its transceivers
  Dollars price{};
  PriceOrigin origin = PriceOrigin::kAssumed;
  std::string price_valid_on{}, price_source{};
  std::string half_of{};  ///< the twin-port transceiver of which this part is one port, or empty
  bool operator==(const NetworkPart&) const = default;
};

/// A class of links, by position in the fabric. The cable medium and length are configured per
/// class.
enum class CableRun : std::uint8_t {
  kNic,     ///< from NICs to their switches
  kLeaf,    ///< from leaves to spines, or between the routers of a dragonfly's group
  kSpine,   ///< from spines to the core, and above
  kGlobal,  ///< between the groups of a dragonfly or the pods of a full mesh
};
inline constexpr std::size_t kCableRuns = 4;

struct CableChoice {
  std::optional<Medium> medium{};
  double length_m = 0;  ///< the cable length in meters; 0 if not specified
  bool operator==(const CableChoice&) const = default;
};

/// A topology's `network_hardware`: the parts that are bought, and the user's prices.
struct NetworkHardware {
  std::string leaf_switch{};  ///< the catalog name of the leaf switch; empty for the default
  /// The catalog name of the switch for all levels above the leaves. If empty, the leaf switch
  /// model is used.
  std::string spine_switch{};
  /// The radix of a switch that is not in the catalog; 0 if it is not stated.
  std::int64_t switch_ports = 0;
  /// The speed of the links to NICs; 0 means the port speed of the fastest NIC.
  BytesPerSec port_bandwidth{};
  bool copper_to_nics = false;  ///< makes copper the default for NICs and inside dragonfly groups
  bool twin_port_nics = false;  ///< two NICs of a server share one transceiver, as in a DGX H100
  std::array<CableChoice, kCableRuns> cables{};  ///< indexed by CableRun
  /// The user's custom parts, and copies of built-in parts with the user's prices. Each overrides
  /// the built-in part of the same name.
  std::vector<NetworkPart> parts{};
  /// The names of the switch models that the search for a network design may use. If empty, it
  /// chooses from the parts catalog.
  std::vector<std::string> switches_on_offer{};

  // The following prices and power values apply uniformly to every switch, every cable, and each
  // end of every optical cable.
  DollarsPerHour price_per_switch_hour{}, price_per_cable_hour{}, price_per_transceiver_hour{};
  std::optional<Dollars> switch_price{}, cable_price{}, transceiver_price{};
  Watts switch_power{};  ///< the power of one switch, without its transceivers
  Watts transceiver_power{};

  /// Returns whether the user has specified hourly prices or power for the network. Jobs are then
  /// charged for the network in addition to the GPU rent.
  bool has_costs() const {
    return price_per_switch_hour + price_per_cable_hour + price_per_transceiver_hour >
               DollarsPerHour{} ||
           switch_power + transceiver_power > Watts{};
  }
  /// Returns whether the user specifies a custom switch by its port count, price or power, instead
  /// of using a catalog switch.
  bool describes_switch() const {
    return leaf_switch.empty() && (switch_ports > 0 || switch_price || switch_power > Watts{} ||
                                   price_per_switch_hour > DollarsPerHour{});
  }
  /// Returns whether the user specifies a transceiver price or power. These values apply per cable
  /// end, so each end is then counted as one transceiver, and twin-port transceivers are not used.
  bool counts_cable_ends() const {
    return transceiver_price || transceiver_power > Watts{} ||
           price_per_transceiver_hour > DollarsPerHour{};
  }
  bool operator==(const NetworkHardware&) const = default;
};

}  // namespace stepcast
