// Runs all blocks of a launch.
#pragma once

#include <cstddef>
#include <vector>

#include "tests/emulation/gpu/kernel_launch.h"
#include "tests/emulation/ptx/kernel.h"

namespace stepcast::emulation::ptx {

/// Interprets the kernel, and adds its accesses to the footprint of `memory`. `parameters` is laid
/// out as `kernel.parameters` says. Throws Fault for an invalid access, for lanes that do not meet,
/// for a race between warps in shared memory, and for one between blocks in global memory.
void run_grid(const Kernel& kernel, const LaunchShape& shape, std::vector<std::byte> parameters,
              WorkMemory& memory);

}  // namespace stepcast::emulation::ptx
