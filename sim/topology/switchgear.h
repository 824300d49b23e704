// The total switch count, cable count, price and power of a network, summed over its bill of
// materials (parts/parts_list.h).
#pragma once

#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/topology/topology.h"

namespace stepcast {

struct PartsList;

struct Switchgear {
  std::int64_t switches = 0;      ///< the number of physical switches
  std::int64_t ports = 0;         ///< switch ports in use
  std::int64_t cables = 0;        ///< the number of switch-to-switch and switch-to-NIC cables
  std::int64_t transceivers = 0;  ///< the number of optical modules; a twin-port module counts once
  /// The hourly price and the power that the network adds to a job's cost. They are computed from
  /// the per-item values in the topology's network_hardware, and are 0 if it sets none.
  DollarsPerHour price{};
  Watts power{};
  /// The power draw of all network hardware, without facility overhead. Each item's power comes
  /// from the topology or from the parts catalog.
  Watts parts_power{};
  /// The purchase price of all parts. It is used to compare fabrics, and is never added to a job's
  /// rental cost.
  Dollars purchase{};
  bool is_purchase_assumed = true;  ///< whether any part lacks a user-supplied price
  /// The warnings about the network hardware, copied from the parts list.
  std::vector<Note> warnings{};
};

Switchgear totals_of(const PartsList& list, const NetworkHardware& hardware);

/// Returns the total counts, price and power of the network hardware that connects `num_gpus` GPUs
/// of `topology`.
Switchgear count_switchgear(const Topology& topology, std::int64_t num_gpus);

/// Returns the purchase price of one node without the network, or 0 if it is unknown. If the
/// topology neither specifies this price nor names a catalog server, the result is
/// node_purchase_price minus usual_network_share().
Dollars server_price(const Topology& topology);

}  // namespace stepcast
