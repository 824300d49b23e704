// The GPU time of a kernel by the formulas of device_profile.h, corrected for the software that
// runs it (stack_profile.h). CostModel uses them for kernels that the profile has no measured point
// of. Each throws Error(kUnsupported) if the profile has no model of the kernel.
#pragma once

#include "sim/cost/cost_model.h"

namespace stepcast {

/// Returns the time of a GEMM. `efficiency` is the software stack's GEMM throughput relative to the
/// device profile's.
Cost gemm_cost(const Kernel& kernel, const Device& device, const DeviceProfile& profile,
               double efficiency, Condition condition);

Cost attention_cost(const Kernel& kernel, const Device& device, const DeviceProfile& profile,
                    const StackProfile& stack);

/// Convolutions come from the vendor's library, so they have the stack's GEMM efficiency.
Cost convolution_cost(const Kernel& kernel, const Device& device, const DeviceProfile& profile,
                      const StackProfile& stack);

Cost memory_cost(const Kernel& kernel, const Device& device, const DeviceProfile& profile,
                 const StackProfile& stack);

/// Times a kernel for any operator by its measured duration, by the model of its CUDA kernel, or
/// else by a roofline. A `host_link` of zero stands for the PCIe link of the GPU's generation.
Cost operator_cost(const Kernel& kernel, const Device& device, const DeviceProfile& profile,
                   const StackProfile& stack, BytesPerSec host_link = {});

/// Returns the FLOP/s of a large GEMM in `dtype`, or the peak if the profile has no model of it.
FlopsPerSec large_gemm_rate(Dtype dtype, const Device& device, const DeviceProfile& profile,
                            const StackProfile& stack);

/// Returns whether `stack` runs the kernels of `family` that `profile` measured. GEMMs are the
/// same in every stack, and so are convolutions unless stepcast timed them on a GPU.
bool same_implementation(const DeviceProfile& profile, const StackProfile& stack,
                         KernelFamily family);

/// Returns the profile's models of its kernel library if `stack` runs that library, else null.
const LibraryModels* library_models(const DeviceProfile& profile, const StackProfile& stack);

/// Returns whether `stack` runs cuDNN's attention in `dtype`, by name or as the profile's default.
bool runs_cudnn_attention(const DeviceProfile& profile, const StackProfile& stack, Dtype dtype);

/// Returns whether the widths of a 16-bit linear layer keep cuBLAS from its 16-byte loads.
bool has_unaligned_widths(const Kernel& kernel);

}  // namespace stepcast
