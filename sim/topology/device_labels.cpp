#include "sim/topology/device_labels.h"

#include <algorithm>

#include "sim/base/quantity_text.h"

namespace stepcast {

std::string gpu_label(std::string device_name) {
  if (device_name.starts_with("RTX-")) std::ranges::replace(device_name, '-', ' ');
  const std::size_t form = device_name.find("-SXM-");
  if (form == std::string::npos) return device_name;
  // Only the A100's label keeps the memory size, since its SXM module is sold with two sizes.
  return device_name.starts_with("A100") ? device_name.replace(form, 5, " ")
                                         : device_name.substr(0, form);
}

std::string gpus_label(const Topology& topology, std::int64_t num_gpus) {
  if (!topology.has_one_device()) return devices_text(topology, num_gpus);
  return with_thousands(static_cast<double>(num_gpus)) + " x " + gpu_label(topology.device.name);
}

std::string_view vendor_of(const Device& device) {
  if (device.generation.starts_with("cdna")) return "amd";
  return find_generation(device.generation).lowest_capability > 0 ? "nvidia" : "";
}

}  // namespace stepcast
