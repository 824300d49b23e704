// Collects the aliases of all GPUs in a library.
#pragma once

#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/topology/device_naming.h"

namespace stepcast {

/// The devices that have aliases. A name means the first device that matches it.
using GpuCatalog = std::vector<DeviceNaming>;

/// Returns the shipped devices followed by the user's, each group sorted by variant_order and then
/// by name. A user's file that shadows a shipped one keeps the shipped naming unless it has aliases
/// itself. A malformed file is skipped here; its errors are reported when the device is used or
/// checked.
GpuCatalog gpu_catalog(const Library& library);

}  // namespace stepcast
