// The totals of a network's parts list (parts/parts_list.h).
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
  /// The network's hourly price and power that are charged to jobs, computed from the values in the
  /// topology's network_hardware. Both are 0 unless NetworkHardware::has_costs().
  DollarsPerHour price{};
  Watts power{};
  /// The power of all parts, stated or from the catalog, without facility overhead.
  Watts parts_power{};
  /// The purchase price of all parts. It is used to compare fabrics, and is never added to a job's
  /// rental cost.
  Dollars purchase{};
  bool is_purchase_assumed = true;  ///< whether any part lacks a user-supplied price
  std::vector<Note> warnings{};     ///< PartsList::warnings
};

Switchgear totals_of(const PartsList& list, const NetworkHardware& hardware);

/// Returns the totals of list_parts().
Switchgear count_switchgear(const Topology& topology, std::int64_t num_gpus);

/// Returns the purchase price of one node without the network, or 0 if it is unknown. If the
/// topology neither specifies this price nor names a catalog server, the result is
/// node_purchase_price minus usual_network_share().
Dollars server_price(const Topology& topology);

}  // namespace stepcast
