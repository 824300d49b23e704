// Checks and fallbacks of `stepcast live` for a GPU module that was built without cuDNN or NCCL.
#pragma once

#include "kernels/runtime/live/gpu_module.h"
#include "tools/cli/live/live_device.h"

namespace stepcast::cli {

/// Throws Error(kUnsupported) with the reason and the fix if `job` has convolutions and `module`
/// has no kernels for them.
void require_convolutions(const GpuModule& module, const Job& job);

/// Returns whether ranks must communicate through host memory even if each has its own GPU, either
/// because the user requested it or because NCCL is missing. If NCCL is missing and `speaks` is
/// set, prints a warning. If NCCL is missing with --compare, throws Error(kUnsupported), since the
/// result would be mistaken for a measurement of NCCL.
bool communicates_through_host(const GpuModule& module, const DeviceChoice& choice,
                               const GpuPlacement& placement, bool speaks);

}  // namespace stepcast::cli
