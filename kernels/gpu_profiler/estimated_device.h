// Estimates the specifications of a GPU, such as its peak FLOP/s and memory bandwidth, when no
// device file in topologies/devices/ describes it.
#pragma once

#include <string>
#include <vector>

#include "kernels/gpu_profiler/opened_gpu.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the device name to use for the estimated specifications of `gpu`, such as
/// "RTX-A5000-estimated". The suffix prevents a clash with the names of shipped devices.
std::string estimated_name(const GpuFacts& gpu);

/// Returns the JSON text of a device file with estimated specifications for `gpu`. The SM count,
/// memory capacity and L2 size are read from the GPU; all other values come from the most similar
/// entry of `devices`. That entry's peak FLOP/s and memory bandwidth are scaled by how much faster
/// a large GEMM and a large copy run on `gpu` than the cost model predicts for the entry. Throws
/// Error(kUnsupported) if the two kernels cannot be timed, or if `devices` has no GPU of the same
/// generation.
std::string estimated_device_json(OpenedGpu& gpu, const std::vector<Device>& devices,
                                  const Library& library);

}  // namespace stepcast
