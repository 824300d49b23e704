// Checks and fallbacks of `stepcast live` for a GPU module that was built without cuDNN or NCCL.
#pragma once

#include "kernels/runtime/live/gpu_module.h"
#include "tools/cli/live/live_device.h"

namespace stepcast::cli {

/// Throws Error(kUnsupported) with the reason and the fix if `job` has convolutions and `module`
/// has no kernels for them.
void require_convolutions(const GpuModule& module, const Job& job);

/// Returns whether ranks must communicate through host memory, because the user requested it or
/// because the build lacks NCCL. If several ranks each have a GPU and only the missing NCCL forces
/// this, prints a warning when `speaks` is set. With --compare, that case throws
/// Error(kUnsupported) instead, since the result would be mistaken for a measurement of NCCL.
bool communicates_through_host(const GpuModule& module, const DeviceChoice& choice,
                               const GpuPlacement& placement, bool speaks);

}  // namespace stepcast::cli
