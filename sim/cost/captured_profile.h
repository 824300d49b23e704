// Adapts a device profile to a captured step. For a step that a scenario describes, the software
// stack has efficiency factors that were fitted to entire runs. A capture has no such factors, so
// clock boost and launch overheads are derived from measurements of single kernels instead.
#pragma once

#include "sim/cost/cost_model.h"

namespace stepcast {

/// Returns `profile` for a step whose mean FLOP/s on tensor cores are `tensor_core_load` times that
/// of a large GEMM. At a load of 1, GEMMs keep their sustained rate.
DeviceProfile captured_profile(DeviceProfile profile, const Device& device,
                               double tensor_core_load);

/// Returns the time for which `kernel` would keep the tensor cores as busy as a large GEMM does.
Seconds tensor_core_time(const Kernel& kernel, const Device& device, const DeviceProfile& profile);

}  // namespace stepcast
