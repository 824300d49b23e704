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
  /// The scenario's stack: a shipped name, or JSON that names no other than shipped files.
  std::string stack;
};

struct MeasuredRuns {
  std::vector<MeasuredRun> runs;
  std::vector<std::pair<std::string, std::string>> skipped;  ///< file, reason
};

/// Loads the scenario files `paths`, and those below the folders among them. A scenario keeps its
/// stack's switches, unless `stack` is not empty and names another stack than the one they modify.
/// Skips scenarios without a step time, and those of another stack than the first one. Throws the
/// errors of load_scenario(), except for files in folders, which are skipped.
MeasuredRuns read_measured_runs(std::span<const std::string> paths, const Library& library,
                                const std::string& stack);

}  // namespace stepcast
