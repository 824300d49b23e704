// Reads the files of --measured: scenarios with measurements, logs of runs, and folders of them.
#pragma once

#include <span>
#include <string>

#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {

/// Simulates the runs in `paths`, and returns the override that adds them to the stack of `target`.
/// A log is taken to be from the cluster of `target`. Files in a folder that hold no usable run are
/// reported on standard error. Throws Error if a path yields no run.
std::string measured_runs_change(std::span<const std::string> paths, const ScenarioSource& target,
                                 const Library& library);

}  // namespace stepcast::cli
