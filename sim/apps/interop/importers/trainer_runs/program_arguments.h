// Determines which framework a training command uses, and which settings its Python program
// supplies in addition to the command-line arguments.
#pragma once

#include "sim/apps/interop/importers/trainer_runs/described_run.h"
#include "sim/apps/interop/importers/trainer_runs/training_command.h"

namespace stepcast {

/// Adds the training configuration of `command`, a command in the file `script`, to `run`. The
/// configuration consists of the command's arguments and, if there is one, the YAML file that the
/// command names or that is among `run.files`. If the Python program is found, its trainer class
/// and argument defaults are applied too. `settings` holds the user's --set values.
///
/// Throws Error(kUsage) if the YAML file is missing, or if it is unknown whether the program trains
/// adapters. Throws Error(kUnsupported) if the model is not a causal language model or the file's
/// format is not supported.
void add_training_file(const TrainingCommand& command, const std::string& script,
                       const std::map<std::string, std::string>& settings, DescribedRun& run);

}  // namespace stepcast
