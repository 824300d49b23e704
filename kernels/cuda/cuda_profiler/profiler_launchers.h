// The launchers that the profiler times: those of live mode, and kernels that only frameworks run.
// These are cuDNN's attention, FP8 and FP4 GEMMs, grouped GEMMs with unequal groups, and NF4
// dequantization. They expect the dense operands of default_case(), except for attention, and all
// their scales are 1.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/gpu_profiler/gpu_device.h"

namespace stepcast {

LauncherTable profiler_launchers();

/// Selects the kernels that profiler_launchers() run on `context` from now on.
void select_variants(const KernelVariants& variants, DeviceContext& context);

}  // namespace stepcast
