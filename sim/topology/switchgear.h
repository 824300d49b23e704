// The totals of a network's parts list (parts/parts_list.h).
#pragma once

#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/topology/topology.h"

namespace stepcast {

struct PartsList;

struct Switchgear {
  std::int64_t switches = 0;      ///< the number of physical switches
  std::int64_t ports = 0;         ///< switch ports in use
  std::int64_t cables = 0;        ///< between switches, and from them to NICs
  std::int64_t transceivers = 0;  ///< modules; a twin-port one serves two cables
  /// The hourly price and the power that jobs are charged for, from the figures that the topology
  /// states. Both are 0 unless NetworkHardware::has_costs().
  DollarsPerHour price{};
  Watts power{};
  /// The power of all parts, stated or from the catalog, without facility overhead.
  Watts parts_power{};
  /// The purchase price, for comparing fabrics. No rent includes it.
  Dollars purchase{};
  bool is_purchase_assumed = true;  ///< whether a part has a price that is not the user's quote
  std::vector<Note> warnings{};     ///< PartsList::warnings
};

Switchgear totals_of(const PartsList& list, const NetworkHardware& hardware);

/// Returns the totals of list_parts().
Switchgear count_switchgear(const Topology& topology, std::int64_t num_gpus);

/// Returns the price of a node without the network, or 0 if it is unknown. Unless the topology
/// states it or names a server, it is node_purchase_price less usual_network_share().
Dollars server_price(const Topology& topology);

}  // namespace stepcast
