// Imports a fine-tuning run from the files of axolotl, LLaMA-Factory, ms-swift, TRL, torchtune,
// PEFT and Accelerate.
#pragma once

#include <map>
#include <span>
#include <string>

#include "sim/apps/interop/importers/config.h"
#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/shell/named_files.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The value of RunFile::format for a Hugging Face Trainer log. The caller passes the training
/// arguments from the log as overrides, in the `replaced` parameter of the functions below.
inline constexpr std::string_view kTrainerLogFormat = "trainer-log";
/// The RunFile::format for the arguments of a user-written script built on the Hugging Face
/// Trainer.
inline constexpr std::string_view kCustomProgramFormat = "custom-program";

/// The size limit for imported configurations and scripts. Logs are exempt.
inline constexpr std::size_t kMaxRunFileBytes = std::size_t{4} << 20;

struct RunFile {
  std::string format;  ///< the file's format, as returned by format_of()
  std::string path;
  std::string text;
  /// Command-line arguments that override or extend the settings in `text`. An argument without
  /// values sets its key to null.
  std::vector<Flag> arguments = {};
};

/// Returns the settings in `file.text`, overridden first by `file.arguments` and then by
/// `replaced`.
Config config_of(const RunFile& file, const std::map<std::string, std::string>& replaced);

/// Returns the number of GPUs that the Trainer of `run` counts as one replica in its batch sizes.
std::int64_t gpus_of_logged_replica(const FrameworkRun& run);

/// Imports the run that `files` describe together: at most one training config, one Accelerate
/// config and one DeepSpeed config. Each override in `replaced` applies to the Accelerate config if
/// that file has the key, and otherwise to the training config. Throws Error(kUnsupported) for
/// settings that stepcast does not model, Error(kInput) for invalid settings, and Error(kUsage) if
/// a missing value must be given with a command-line option. `named` finds the further files that
/// these name.
FrameworkRun read_fine_tuning_run(std::span<const RunFile> files, const NamedFiles& named,
                                  std::map<std::string, std::string> replaced,
                                  const FrameworkOptions& options, const Library& library);

}  // namespace stepcast
