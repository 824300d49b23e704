// Chooses the cables and transceivers of a link from the catalog.
#pragma once

#include <string>

#include "sim/topology/parts/part.h"

namespace stepcast {

struct Cabling {
  NetworkPart cable;
  /// Explains why the stated medium or length is unavailable, and names the substitute; usually
  /// empty.
  std::string warning;
};

/// Returns the cable for links of `speed`. Without a stated medium, it is the first of copper,
/// multimode and single-mode fiber that reaches the stated length. Without a length either, it is
/// fiber, or copper if `is_near`. A fiber is preferred for which the catalog has a transceiver that
/// fills a switch's cage of `links_per_cage` links.
Cabling choose_cable(const NetworkHardware& hardware, CableRun run, BytesPerSec speed,
                     std::int64_t links_per_cage, bool is_near);

/// Returns the transceiver for `links` links of `speed` over `medium`, which is a fiber. If the
/// catalog has none, its price and power are scaled from the nearest in bandwidth.
NetworkPart choose_transceiver(const NetworkHardware& hardware, Medium medium, double length_m,
                               BytesPerSec speed, std::int64_t links);

/// Returns the optics for one end of a cable at a switch whose cages are not known: a transceiver,
/// or half of a twin-port one if that is cheaper.
NetworkPart choose_cable_end(const NetworkHardware& hardware, Medium medium, double length_m,
                             BytesPerSec speed);

}  // namespace stepcast
