// Bandwidths of the PCIe slots and inter-socket links in NCCL's XML.
#pragma once

#include <string>

#include "sim/apps/interop/topologies/bounded_xml.h"

namespace stepcast {

/// The speed of one PCIe Gen3 lane in GT/s. A lower speed in NCCL's XML is that of an idle GPU or
/// of a virtual machine's emulated bridge, and does not limit transfers.
inline constexpr double kPcieGen3 = 8;

struct PcieSlot {
  double giga_transfers = 0;  ///< GT/s per lane; 0 if unknown
  std::int64_t lanes = 16;

  /// Returns the bandwidth per direction. Assumes Gen3 if the speed is unknown, like NCCL
  /// (topo.cc).
  BytesPerSec bandwidth() const;
};

/// Reads the PCIe speed and width of a <pci> element of NCCL's topology XML. Virtual machines
/// report the speed "Unknown" and a width of 0 or 255, which counts as 16 lanes. Records a problem
/// for a non-numeric width.
PcieSlot read_slot(const BoundedXml& xml, pugi::xml_node pci, Problems& problems);

/// Returns the inter-socket bandwidth per direction that NCCL assumes for this CPU type (topo.h).
BytesPerSec socket_link(pugi::xml_node cpu);

/// Returns whether a <pci> element is an SR-IOV virtual function of a ConnectX NIC, judging by its
/// PCI vendor ID (0x15b3) and device ID.
bool is_virtual_function(pugi::xml_node pci);

}  // namespace stepcast
