#include "sim/apps/interop/topologies/pcie_slots.h"

#include <charconv>
#include <string_view>

#include "sim/base/plain_text.h"

namespace stepcast {

/// The bandwidth is the transfer rate per lane, times the number of lanes, times the payload
/// fraction of the encoding. By the PCI Express base specification, that fraction is 8/10 up to 5
/// GT/s, 128/130 up to 32 GT/s, and 242 of the 256 bytes of a flit at 64 GT/s.
BytesPerSec PcieSlot::bandwidth() const {
  const double speed = giga_transfers > 0 ? giga_transfers : kPcieGen3;
  const double coding = speed <= 5 ? 8.0 / 10 : speed <= 32 ? 128.0 / 130 : 242.0 / 256;
  return BytesPerSec(speed * 1e9 / 8 * coding * static_cast<double>(lanes));
}

PcieSlot read_slot(const BoundedXml& xml, pugi::xml_node pci, Problems& problems) {
  PcieSlot slot;
  const std::string_view speed = pci.attribute("link_speed").value();
  double number = 0;
  std::from_chars(speed.data(), speed.data() + speed.size(), number);
  for (const double known : {2.5, 5.0, 8.0, 16.0, 32.0, 64.0})
    if (number == known) slot.giga_transfers = known;
  if (std::string_view(pci.attribute("link_width").value()).empty()) return slot;
  const std::int64_t lanes = xml.integer(pci, "link_width", 0, 255, problems);
  if (lanes >= 1 && lanes <= 32) slot.lanes = lanes;
  return slot;
}

BytesPerSec socket_link(pugi::xml_node cpu) {
  const std::string_view arch = cpu.attribute("arch").value();
  const std::string_view vendor = cpu.attribute("vendor").value();
  const std::int64_t family = cpu.attribute("familyid").as_llong();
  const std::int64_t model = cpu.attribute("modelid").as_llong();
  if (arch == "ppc64") return BytesPerSec(32e9);
  if (arch == "arm64") return BytesPerSec(6e9);
  if (vendor == "AuthenticAMD") return BytesPerSec(16e9);
  if (vendor != "GenuineIntel" || family != 6) return BytesPerSec(6e9);
  // By Intel model number: 40 GB/s for Emerald Rapids and later CPUs, some of which have the lower
  // numbers 0xAD to 0xAF; 22 GB/s for Sapphire Rapids; and 10 GB/s for Skylake.
  if (model >= 0xCF || (model >= 0xAD && model <= 0xAF)) return BytesPerSec(40e9);
  if (model >= 0x8F) return BytesPerSec(22e9);
  return BytesPerSec(model >= 0x55 ? 10e9 : 6e9);
}

bool is_virtual_function(pugi::xml_node pci) {
  // The device IDs of the virtual functions of ConnectX-4 to ConnectX-8, from the PCI ID
  // repository.
  constexpr std::string_view kDevices = "0x1014 0x1016 0x1018 0x101a 0x101c 0x101e";
  return std::string_view(pci.attribute("vendor").value()) == "0x15b3" &&
         is_listed(pci.attribute("device").value(), kDevices);
}

}  // namespace stepcast
