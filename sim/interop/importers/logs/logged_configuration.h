// The configuration of a run, as far as its log has it.
#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>

#include "sim/interop/importers/fine_tuning/fine_tuning_run.h"
#include "sim/interop/importers/logs/training_log.h"

namespace stepcast {

/// Returns the import format that reads the configuration in `log`. `has_model` tells whether the
/// user names the model or a file that does. Throws Error(kUsage), with the command to run instead,
/// if the log lacks the configuration, and Error(kInput) if that is cut off or broken.
std::string_view format_of_configuration(const TrainingLog& log, bool has_model);

/// Returns whether the options describe another run than the configuration in `log` does, instead
/// of completing it. `settings` are those of --set.
bool overrides_configuration(const TrainingLog& log,
                             const std::map<std::string, std::string>& settings,
                             const FrameworkOptions& options);

/// Adds the arguments, run length and GPU count from the Trainer's `log` to `settings` and
/// `options`, unless `files` or the user already specify them. Throws Error(kInput) if the relevant
/// log lines are truncated or corrupted.
void complete_from_trainer_log(const TrainingLog& log, std::span<const RunFile> files,
                               std::map<std::string, std::string>& settings,
                               FrameworkOptions& options);

}  // namespace stepcast
