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

SmiCommands smi_commands(const Device& device) {
  if (vendor_of(device) == "amd")
    return {.topology = "amd-smi topology",
            .link_state = "amd-smi xgmi",
            .throttling = "amd-smi metric",
            .power = "amd-smi static and amd-smi metric",
            .set_power_limit = "amd-smi set",
            .processes = "amd-smi process"};
  return {.topology = "nvidia-smi topo -m",
          .link_state = "nvidia-smi nvlink -s",
          .throttling = "nvidia-smi -q -d PERFORMANCE",
          .power = "nvidia-smi -q -d POWER,PERFORMANCE",
          .set_power_limit = "nvidia-smi -pl",
          .processes = "nvidia-smi"};
}

}  // namespace stepcast
