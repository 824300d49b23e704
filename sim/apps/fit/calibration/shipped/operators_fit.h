// Fits the CUDA kernel cost models (sim/cost/cuda_kernel_costs.h) to the measured times of
// individual operators.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/calibration/shipped/library_edit.h"
#include "sim/apps/fit/validation/validation.h"

namespace stepcast {

/// Fits each CUDA kernel class that has measurements in the CSV files `tables`, and writes its
/// parameters to `edit`. Returns each row's error in a leave-one-source-out cross-validation. The
/// result's notes give the errors summed by profiler trace and by operator family.
Validation fit_operators(const std::vector<std::string>& tables, const Library& library,
                         LibraryEdit& edit);

}  // namespace stepcast
