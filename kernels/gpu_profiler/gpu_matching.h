// Which of the known devices is the GPU that is here?
#pragma once

#include <string>
#include <vector>

#include "kernels/gpu_profiler/gpu_device.h"
#include "sim/topology/chip_name.h"

namespace stepcast {

/// Whether the GPU may be that device: it has its chip, and its SMs are as many. Of devices with
/// the same chip, memory decides (match_gpu).
bool may_be(const GpuFacts& gpu, const Device& device);

/// Returns the one of `devices` that the GPU is: of those it may be, the one whose memory is
/// nearest, if it is within 8 %. Returns null if there is none.
const Device* match_gpu(const GpuFacts& gpu, const std::vector<Device>& devices);

}  // namespace stepcast
