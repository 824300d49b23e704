// Chooses the cables and transceivers of a link from the catalog.
#pragma once

#include <string>

#include "sim/topology/parts/part.h"

namespace stepcast {

struct Cabling {
  NetworkPart cable;
  /// A warning if the configured medium cannot cover the configured length, with the medium that is
  /// used instead. Empty otherwise.
  std::string warning;
};

/// Chooses the cable for links of `speed`. A medium that the topology specifies takes precedence.
/// Otherwise short links (`is_near`) use copper. Other links use the first of copper, multimode
/// fiber and single-mode fiber that covers the configured length, or fiber if no length is
/// configured.
///
/// Among the fiber types, it prefers those for which the catalog has a transceiver that carries
/// `links_per_cage` links, the number of links in one switch connector (cage).
Cabling choose_cable(const NetworkHardware& hardware, CableRun run, BytesPerSec speed,
                     std::int64_t links_per_cage, bool is_near);

/// Returns a transceiver that carries `links` links of `speed` over `medium`, which must be a fiber
/// type. If the catalog has no match, estimates the price and power by scaling the catalog
/// transceiver with the closest bandwidth.
NetworkPart choose_transceiver(const NetworkHardware& hardware, Medium medium, double length_m,
                               BytesPerSec speed, std::int64_t links);

/// Returns the optics for one end of a cable when the switch's connector layout is unknown: a
/// single-port transceiver, or half of a twin-port transceiver if that is cheaper.
NetworkPart choose_cable_end(const NetworkHardware& hardware, Medium medium, double length_m,
                             BytesPerSec speed);

}  // namespace stepcast
