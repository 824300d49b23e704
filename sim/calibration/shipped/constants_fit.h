// Jointly fits constants of stacks, topologies and network profiles to published runs of many
// sources (tools/manual/refitting.md). To evaluate candidate values, the fit writes them into
// temporary copies of those files and calls predict().
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "sim/base/worker_pool.h"
#include "sim/calibration/shipped/library_edit.h"
#include "sim/validation/validation.h"

namespace stepcast {

struct ConstantsOptions {
  std::string file;                     ///< the JSON file that lists the constants to fit
  std::vector<std::string> frameworks;  ///< selects rows of tables; empty: all
  std::string scored;                   ///< a folder of runs to predict instead of the fitted ones
  int steps = 1;                        ///< the number of Gauss-Newton steps
  WorkerPoolOptions pool;
  /// Receives a progress message before each batch of predictions.
  std::function<void(const std::string&)> announce = [](const std::string&) {};
};

/// Fits the constants to `inputs`, which are folders of scenarios or tables, and sets them in
/// `edit`. A constant that affects none of the runs is left unchanged. Returns the predictions of
/// each source's runs with constants that were fitted without that source. The result's notes list
/// the fitted values.
Validation fit_constants(const std::vector<std::string>& inputs, const Library& library,
                         const ConstantsOptions& options, LibraryEdit& edit);

}  // namespace stepcast
