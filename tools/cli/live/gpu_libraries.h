// What stepcast live does if the GPU module was built without cuDNN or NCCL.
#pragma once

#include "kernels/runtime/live/gpu_module.h"
#include "tools/cli/live/live_device.h"

namespace stepcast::cli {

/// Throws Error(kUnsupported) with the reason and the fix if `job` has convolutions and `module`
/// has no kernels for them.
void require_convolutions(const GpuModule& module, const Job& job);

/// Returns whether ranks communicate through host memory even if each has its own GPU. That is the
/// user's choice, or NCCL is missing, which prints a warning if `speaks` is set. With --compare, a
/// missing NCCL throws Error(kUnsupported) instead, since the result would be mistaken for a
/// measurement of NCCL.
bool communicates_through_host(const GpuModule& module, const DeviceChoice& choice,
                               const GpuPlacement& placement, bool speaks);

}  // namespace stepcast::cli
