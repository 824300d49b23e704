// What stepcast live does if the GPU module was built without cuDNN or NCCL.
#pragma once

#include "kernels/runtime/live/gpu_module.h"
#include "tools/cli/live/live_device.h"

namespace stepcast::cli {

/// Throws Error(kUnsupported) with the reason and the fix if `job` has convolutions and `module`
/// has no kernels for them.
void require_convolutions(const GpuModule& module, const Job& job);

/// Returns whether ranks communicate through host memory even with a GPU each: by the user's
/// choice, or for lack of NCCL, which is printed if `speaks`. Throws Error(kUnsupported) instead if
/// the run is compared, since the result would pass for a measurement of NCCL.
bool communicates_through_host(const GpuModule& module, const DeviceChoice& choice,
                               const GpuPlacement& placement, bool speaks);

}  // namespace stepcast::cli
