// What NCCL's XML says of PCIe slots and of the links between CPUs, as rates.
#pragma once

#include <string>

#include "sim/interop/topologies/bounded_xml.h"

namespace stepcast {

struct PcieSlot {
  double giga_transfers = 0;  ///< per second and lane; 0: not known
  std::int64_t lanes = 16;

  /// Per direction. Of a slot whose speed is not known that of Gen3, as NCCL has it (topo.cc).
  BytesPerSec bandwidth() const;
};

/// Of a <pci>. In virtual machines the speed is "Unknown" and the width 0 or 255: then it counts as
/// 16 lanes. A width that is no number is a problem.
PcieSlot read_slot(const BoundedXml& xml, pugi::xml_node pci, Problems& problems);

/// From a CPU to another of its host, per direction: what NCCL expects of its kind (topo.h).
BytesPerSec socket_link(pugi::xml_node cpu);

/// Whether a <pci> is a virtual function of a ConnectX card (vendor 0x15b3), by its device id.
bool is_virtual_function(pugi::xml_node pci);

}  // namespace stepcast
