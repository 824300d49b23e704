// Fits the models of sim/cost/cuda_kernel_costs.h to the measured times of single operators.
#pragma once

#include <string>
#include <vector>

#include "sim/calibration/shipped/library_edit.h"
#include "sim/validation/validation.h"

namespace stepcast {

/// Fits each kernel class that has rows in `tables`, and sets its parameters in `edit`. Returns
/// each row's error under a fit that holds out the row's source. The result's notes give the errors
/// summed by profiler trace and by operator family.
Validation fit_operators(const std::vector<std::string>& tables, const Library& library,
                         LibraryEdit& edit);

}  // namespace stepcast
