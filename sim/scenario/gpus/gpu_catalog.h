// Collects the aliases of all GPUs in a library.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/topology/device_naming.h"

namespace stepcast {

/// The devices that have aliases. If a GPU name matches several entries, the first entry is used.
using GpuCatalog = std::vector<DeviceNaming>;

/// Returns the paths of the library's device files by device name, except for the files that are
/// embedded in the program.
std::map<std::string, std::string> added_device_files(const Library& library);

/// Returns the shipped devices followed by the user's devices, each group sorted by variant_order
/// and then by name. If a user's file overrides a shipped device but defines no aliases, the
/// shipped aliases still apply. A malformed file is skipped here; its errors are reported when the
/// device is used or checked.
GpuCatalog gpu_catalog(const Library& library);

}  // namespace stepcast
