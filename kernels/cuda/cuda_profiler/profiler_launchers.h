// The kernel launchers that the profiler times. They include all launchers of live mode, plus
// kernels that training frameworks use but live mode does not: cuDNN attention, FP8 and FP4 GEMMs,
// grouped GEMMs with unequal group sizes, and NF4 dequantization. Except for attention, these extra
// launchers require the contiguous operands that default_case() creates. They set all quantization
// scales to 1.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/gpu_profiler/gpu_device.h"

namespace stepcast {

LauncherTable profiler_launchers();

/// Sets the kernel variants, such as the FP8 recipe and the attention backend, that the launchers
/// of profiler_launchers() use for later launches on `context`.
void select_variants(const KernelVariants& variants, DeviceContext& context);

}  // namespace stepcast
