// Jointly fits constants in the software stack, topology and network profile files to published
// training runs from many sources (tools/manual/refitting.md). To evaluate candidate values, the
// fit writes them into temporary copies of those files and calls predict().
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "sim/apps/fit/calibration/shipped/library_edit.h"
#include "sim/apps/fit/validation/validation.h"
#include "sim/base/worker_pool.h"

namespace stepcast {

struct ConstantsOptions {
  std::string file;  ///< the JSON file that lists the constants to fit
  /// If not empty, only the CSV rows with one of these frameworks are used.
  std::vector<std::string> frameworks;
  /// If not empty, a folder of runs on which the fit is evaluated, instead of on its input runs.
  std::string scored;
  int steps = 1;  ///< the number of Gauss-Newton steps
  WorkerPoolOptions pool;
  /// Receives a progress message before each batch of predictions.
  std::function<void(const std::string&)> announce = [](const std::string&) {};
};

/// Fits the constants to `inputs`, which are folders of scenarios or CSV tables, and writes the
/// fitted values to `edit`. A constant that affects none of the runs is left unchanged. Returns a
/// leave-one-source-out cross-validation, whose notes list the fitted values.
Validation fit_constants(const std::vector<std::string>& inputs, const Library& library,
                         const ConstantsOptions& options, LibraryEdit& edit);

}  // namespace stepcast
