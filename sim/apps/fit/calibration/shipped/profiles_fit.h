// Refits the library's device profiles and mixer_kernels.json to CSV tables of measured kernel
// times. Each kernel model in these files has a "fit" member, which either selects the table rows
// to fit to, or names another model from which its parameters are derived
// (tools/manual/refitting.md).
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/calibration/shipped/library_edit.h"
#include "sim/apps/fit/validation/validation.h"

namespace stepcast {

/// Fits the files named in `only`, such as "h100" or "mixer_kernels", to the CSV tables in
/// `folders`, and writes the fitted parameters to `edit`. An empty `only` selects all files.
/// Returns a cross-validated prediction of each row, from a fit that holds out the row's shape or
/// source.
Validation fit_profiles(const std::vector<std::string>& folders,
                        const std::vector<std::string>& only, const Library& library,
                        LibraryEdit& edit);

}  // namespace stepcast
