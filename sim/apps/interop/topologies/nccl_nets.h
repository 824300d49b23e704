// Selects the NICs in NCCL's XML that a topology uses, and computes their bandwidth and that of
// their slots.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/topologies/bounded_xml.h"
#include "sim/apps/interop/topologies/node_sketch.h"

namespace stepcast {

// Bandwidths of the PCIe slots and inter-socket links in NCCL's XML.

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
