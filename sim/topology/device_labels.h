// Short, familiar GPU names for use in reports.
#pragma once

#include <string>
#include <string_view>

#include "sim/topology/topology.h"

namespace stepcast {

/// Returns a device's short display name: "H100" for "H100-SXM-80GB", and "RTX 4090" for
/// "RTX-4090".
std::string gpu_label(std::string device_name);

/// Returns a label with the count and model of the first `num_gpus` GPUs of a topology, such as
/// "1,024 x H100".
std::string gpus_label(const Topology& topology, std::int64_t num_gpus);

/// Returns the device's vendor, "nvidia" or "amd". Returns "" for a CPU or an unknown GPU
/// generation.
std::string_view vendor_of(const Device& device);

/// The commands of the GPU vendor's management tool that messages recommend.
struct SmiCommands {
  std::string topology, link_state, throttling, power, set_power_limit, processes;
};
SmiCommands smi_commands(const Device& device);

}  // namespace stepcast
