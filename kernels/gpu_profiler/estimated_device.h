// Estimates the datasheet of a GPU that has no device file.
#pragma once

#include <string>
#include <vector>

#include "kernels/gpu_profiler/opened_gpu.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the name of a GPU's estimate, such as "RTX-A5000-estimated", which no shipped device
/// has.
std::string estimated_name(const GpuFacts& gpu);

/// Returns the text of a device file for `gpu`. It has the GPU's SMs, memory and L2 cache, and
/// otherwise the figures of the most similar of `devices`. The peaks and the bandwidth are scaled
/// so that this device's profile predicts a large GEMM and a copy as they are timed on `gpu`.
/// Throws Error(kUnsupported) if they cannot be timed, or if no device has the GPU's generation.
std::string estimated_device_json(OpenedGpu& gpu, const std::vector<Device>& devices,
                                  const Library& library);

}  // namespace stepcast
