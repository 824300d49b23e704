// Selects the NICs in NCCL's XML that a topology uses, and computes their bandwidth.
#pragma once

#include <string>
#include <vector>

#include "sim/interop/topologies/bounded_xml.h"
#include "sim/interop/topologies/node_sketch.h"

namespace stepcast {

/// A distinct <net> element.
struct NcclNet {
  std::string name;
  BytesPerSec port;    ///< zero: not known
  std::string card;    ///< host and bus, without the function; empty: no PCI device
  pugi::xml_node pci;  ///< none: no PCI device
};

/// Returns the usable NICs. Drops, with a note, virtual functions of a listed physical NIC, and
/// NICs that are slower than others: those often serve storage, and NCCL uses the fastest. Each
/// NIC's bandwidth is limited by its port and by its share of the card's PCIe slot.
std::vector<NicSketch> usable_nics(std::vector<NcclNet> nets, const BoundedXml& xml,
                                   std::vector<std::string>& notes, Problems& problems);

}  // namespace stepcast
