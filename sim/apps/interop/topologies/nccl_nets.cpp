#include "sim/apps/interop/topologies/nccl_nets.h"

#include <algorithm>
#include <set>

#include "sim/apps/interop/topologies/import_notes.h"
#include "sim/apps/interop/topologies/pcie_slots.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

void drop_virtual_functions(std::vector<NcclNet>& nets, std::vector<Note>& notes) {
  std::set<std::string> cards;  // cards for which a physical function is listed
  for (const NcclNet& net : nets)
    if (net.pci && !is_virtual_function(net.pci)) cards.insert(net.card);
  std::erase_if(nets, [&](const NcclNet& net) {
    const bool is_virtual = net.pci && is_virtual_function(net.pci) && cards.count(net.card) > 0;
    if (is_virtual)
      notes.push_back(assumption_note(
          "virtual_functions",
          "NIC " + net.name + " is left out: a virtual function, which has no port of its own",
          {{"nic", net.name}}));
    return is_virtual;
  });
}

}  // namespace

std::vector<NicSketch> usable_nics(std::vector<NcclNet> nets, const BoundedXml& xml,
                                   NodeSketch& sketch, Problems& problems) {
  std::vector<Note>& notes = sketch.notes;
  drop_virtual_functions(nets, notes);
  BytesPerSec fastest;
  for (const NcclNet& net : nets) fastest = std::max(fastest, net.port);
  // If the fast NICs do not divide evenly among the GPUs, a slower NIC is probably a degraded GPU
  // NIC rather than a storage NIC, so it deserves a warning.
  const std::int64_t fast = std::ranges::count(nets, fastest, &NcclNet::port);
  const bool lacks_nics = fast > 0 && sketch.gpus % fast != 0 && fast % sketch.gpus != 0;
  std::erase_if(nets, [&](const NcclNet& net) {
    if (net.port < fastest)
      (lacks_nics ? sketch.warnings : notes)
          .push_back(warning_note(
              "slow_nic",
              "NIC " + net.name + " is left out: slower than others, " +
                  number_text(net.port.value() * 8 / 1e9) + " instead of " +
                  number_text(fastest.value() * 8 / 1e9) + " Gb/s" +
                  (lacks_nics ? "; the prediction assumes that NCCL_IB_HCA excludes it" : ""),
              {{"nic", net.name}}));
    return net.port < fastest;
  });
  std::vector<std::string> without_gdr;
  for (const NcclNet& net : nets)
    if (net.lacks_gdr) without_gdr.push_back(net.name);
  if (!without_gdr.empty())
    sketch.warnings.push_back(
        warning_note("no_gpudirect_rdma",
                     "GPUDirect RDMA is off for " + abridged_names(without_gdr) +
                         " (gdr=\"0\"), which the topology cannot describe; measure its "
                         "effect with nccl-tests and stepcast calibrate-network",
                     {{"names", abridged_names(without_gdr)}}));
  BytesPerSec least = fastest;
  std::vector<std::string> limited;
  for (const NcclNet& net : nets) {
    if (!net.pci) continue;
    const PcieSlot slot = read_slot(xml, net.pci, problems);
    const auto ports = static_cast<double>(std::ranges::count(nets, net.card, &NcclNet::card));
    if (slot.giga_transfers == 0 || slot.bandwidth() * (1 / ports) >= fastest) continue;
    least = std::min(least, slot.bandwidth() * (1 / ports));
    limited.push_back(net.name);
  }
  if (!limited.empty() && limited.size() < nets.size())
    sketch.warnings.push_back(
        warning_note("slow_nic_slots",
                     "the PCIe link of NIC " + abridged_names(limited) +
                         " is slower than that of other NICs; all are given its " + to_text(least),
                     {{"names", abridged_names(limited)}}));
  if (least < fastest)
    notes.push_back(
        assumption_note("nics_limited_by_pcie",
                        "the PCIe slots of the NICs have less bandwidth than their ports, " +
                            number_text(fastest.value() / 1e9) + " GB/s"));
  std::vector<NicSketch> nics;
  for (const NcclNet& net : nets) nics.push_back({net.name, least});
  return nics;
}

}  // namespace stepcast
