// Names a GPU as its users do.
#pragma once

#include <string>
#include <string_view>

#include "sim/topology/topology.h"

namespace stepcast {

/// Returns "H100" for the device "H100-SXM-80GB", and "RTX 4090" for "RTX-4090".
std::string gpu_label(std::string device_name);

/// Returns "1,024 x H100" for the first `num_gpus` GPUs of a topology.
std::string gpus_label(const Topology& topology, std::int64_t num_gpus);

/// Returns "nvidia", "amd", or "" for a CPU and for a generation that stepcast does not know.
std::string_view vendor_of(const Device& device);

}  // namespace stepcast
