// Selects the NICs in NCCL's XML that a topology uses, and computes their bandwidth.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/topologies/bounded_xml.h"
#include "sim/apps/interop/topologies/node_sketch.h"

namespace stepcast {

/// A NIC: one distinct <net> element of NCCL's topology XML.
struct NcclNet {
  std::string name;
  BytesPerSec port;        ///< port bandwidth; zero if unknown
  pugi::xml_node pci;      ///< the NIC's <pci> element; null if there is none
  bool lacks_gdr = false;  ///< whether GPUDirect RDMA is off for this NIC (gdr="0")
  /// The host, GUID and port number, which identify the physical port; empty without a GUID.
  std::string port_id;
};

/// Returns the NICs that the topology uses. Virtual functions of a listed physical NIC are dropped.
/// So are NICs slower than the fastest, because they often serve storage and NCCL uses the fastest
/// NICs. A NIC's bandwidth is limited by its shares of a port and of the card's PCIe slot, and all
/// NICs are given the lowest such bandwidth. Adds notes and warnings about these choices to
/// `sketch`. If the user has `chosen` NICs, none is dropped for its speed, and the others are
/// returned without a bandwidth.
std::vector<NicSketch> usable_nics(std::vector<NcclNet> nets,
                                   const std::vector<std::string>& chosen, const BoundedXml& xml,
                                   NodeSketch& sketch, Problems& problems);

}  // namespace stepcast
