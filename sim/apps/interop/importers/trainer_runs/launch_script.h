// Imports a shell script that starts the Trainer, TRL, axolotl, LLaMA-Factory or torchtune.
#pragma once

#include <map>

#include "sim/apps/interop/importers/trainer_runs/described_run.h"

namespace stepcast {

/// Returns the run that `script` starts on nodes of `gpus_per_node` GPUs. `given` holds the user's
/// configuration files, which replace the files that the script refers to. `settings` holds the
/// --set values; entries that are shell variables of the script are applied and removed. Throws the
/// errors of find_training_command() and add_training_file().
DescribedRun read_launch_script(const RunFile& script, std::vector<RunFile> given,
                                std::map<std::string, std::string>& settings,
                                std::int64_t gpus_per_node);

}  // namespace stepcast
