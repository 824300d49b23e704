// The NICs of NCCL's XML -> those that a topology counts, each with the rate that it gives.
#pragma once

#include <string>
#include <vector>

#include "sim/interop/topologies/bounded_xml.h"
#include "sim/interop/topologies/node_sketch.h"

namespace stepcast {

/// A <net>, once.
struct NcclNet {
  std::string name;
  BytesPerSec port;    ///< zero: not known
  std::string card;    ///< host and bus, without the function; empty: no PCI device
  pugi::xml_node pci;  ///< none: no PCI device
};

/// Left out, with a note, are virtual functions beside a real one, and NICs that are slower than
/// others: nodes often have those for storage, and NCCL uses the fastest. Each of the rest gives
/// what its port and its share of the card's slot let through.
std::vector<NicSketch> usable_nics(std::vector<NcclNet> nets, const BoundedXml& xml,
                                   std::vector<std::string>& notes, Problems& problems);

}  // namespace stepcast
