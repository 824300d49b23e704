// Matches the GPU names in drivers and logs with device names.
#pragma once

#include <string>

#include "sim/topology/topology.h"

namespace stepcast {

/// Returns whether the driver's name for a GPU contains the device's chip as a word: "NVIDIA H100
/// 80GB HBM3" matches H100-SXM-80GB. The chip of an RTX card includes its model number. Each of
/// Device::own_aliases matches too.
bool has_chip_of(const std::string& gpu, const Device& device);

}  // namespace stepcast
