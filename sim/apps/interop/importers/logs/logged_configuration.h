// Recovers the configuration of a training run from its log.
#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>

#include "sim/apps/interop/importers/fine_tuning/fine_tuning_run.h"
#include "sim/apps/interop/importers/logs/training_log.h"

namespace stepcast {

// Extracts settings from the messages that Transformers, DeepSpeed and LLaMA-Factory log before
// training starts. This is needed because most training scripts do not print the Trainer's
// arguments.

/// A pseudo-argument, unknown to the Trainer, which records that DeepSpeed offloads the optimizer
/// to the CPU.
inline constexpr const char* kLoggedOffloadKey = "offload_optimizer";

/// Adds the settings that the log line `line` reports to `settings`, as the key-value pairs that
/// the `--set` option accepts.
void add_settings_of_trainer_message(std::string_view line,
                                     std::map<std::string, std::string>& settings);

/// Returns the name of the import format, such as "megatron-lm", for the configuration in `log`.
/// `has_model` is true if the user specified the model, directly or through a file. If the log has
/// no configuration, throws an Error(kUsage) that suggests another command. Throws Error(kInput) if
/// the logged configuration is truncated or corrupted.
std::string_view format_of_configuration(const TrainingLog& log, bool has_model);

/// Returns whether `options` or the --set values in `settings` change the configuration recorded in
/// `log`, so that they describe a different run. Returns false if they only supply values that the
/// log lacks.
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
