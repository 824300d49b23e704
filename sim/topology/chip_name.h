// Matches GPU names, as reported by drivers and training logs, with stepcast's device names.
#pragma once

#include <string>

#include "sim/topology/topology.h"

namespace stepcast {

/// Returns whether `gpu`, a GPU name reported by the driver, contains the chip name of `device` or
/// one of its Device::own_aliases as whole words. For example, "NVIDIA H100 80GB HBM3" matches the
/// device H100-SXM-80GB. The chip name of an RTX card includes its model number.
bool has_chip_of(const std::string& gpu, const Device& device);

}  // namespace stepcast
