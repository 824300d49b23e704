// Refits one kernel time model of a built-in device profile to published timings, using the same
// fitting code as the profiler.
#pragma once

#include <functional>
#include <vector>

#include "sim/apps/fit/calibration/kernels/kernel_fit.h"

namespace stepcast {

struct RefittedModel {
  JsonValue figures;  ///< the fitted parameters, under their keys in the profile's file
  /// Returns each kernel's relative error under the fitted model: predicted / measured - 1.
  std::function<std::vector<double>(const std::vector<TimedKernel>&)> errors;
};

/// Fits one kernel model to the timings `timed`, which were measured on `device`. Parameters that
/// the timings do not determine are taken from `old`, the model's current JSON, or from `profile`,
/// the device profile that contains it.
RefittedModel refit_model(const Device& device, const std::vector<TimedKernel>& timed,
                          const JsonValue& old, const DeviceProfile& profile);

}  // namespace stepcast
