// Adapts a device profile for predicting a captured PyTorch script. Other predictions use the
// software stack's efficiency factors, which were fitted to entire training runs. A captured script
// has no such factors, so clock boost and launch overheads are derived from measurements of single
// kernels instead.
#pragma once

#include "sim/cost/cost_model.h"

namespace stepcast {

/// Returns `profile` adjusted for a captured step. `tensor_core_load` is the step's mean tensor
/// core FLOP/s as a fraction of a large GEMM's FLOP/s. At a load of 1, GEMMs run at their sustained
/// throughput; at a lower load, the GPU's clock can boost and they run faster.
DeviceProfile captured_profile(DeviceProfile profile, const Device& device,
                               double tensor_core_load);

/// Returns the time that the FLOPs of `kernel` would take at the throughput of a large GEMM, or 0
/// if the kernel does not use tensor cores.
Seconds tensor_core_time(const Kernel& kernel, const Device& device, const DeviceProfile& profile);

}  // namespace stepcast
