// Scenarios with measured step times, as the rows of a fit.
#pragma once

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/validation/tables/step_row.h"

namespace stepcast {

struct MeasuredRun {
  Scenario scenario;
  StepRow row;  ///< has the step time, and the columns by which a fit selects and groups rows
  /// The scenario's software stack: a shipped name, or JSON that refers only to shipped files.
  std::string stack;
};

struct MeasuredRuns {
  std::vector<MeasuredRun> runs;
  std::vector<std::pair<std::string, std::string>> skipped;  ///< file, reason
};

/// Loads the scenarios in `paths`, which are files or folders. A scenario keeps its overrides of
/// stack options, unless `stack` is not empty and names a different base stack. Skips scenarios
/// without a measured step time, and those whose stack differs from the first scenario's. Throws
/// the errors of load_scenario(), except for files in folders, which are skipped.
MeasuredRuns read_measured_runs(std::span<const std::string> paths, const Library& library,
                                const std::string& stack);

}  // namespace stepcast
