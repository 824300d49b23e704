// Imports a fine-tuning run from the files of axolotl, LLaMA-Factory, ms-swift, TRL, torchtune,
// PEFT and Accelerate.
#pragma once

#include <map>
#include <span>
#include <string>

#include "sim/interop/importers/config.h"
#include "sim/interop/importers/framework_run.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The RunFile::format of a Trainer log. The logged arguments are passed in the `replaced`
/// parameter of the functions below.
inline constexpr std::string_view kTrainerLogFormat = "trainer-log";
/// The format of a RunFile whose arguments are those of a user's program around the Trainer.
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

/// Returns the run that `files` describe together: at most one training configuration, one file of
/// Accelerate and one of DeepSpeed. `replaced` overrides keys of the training configuration, or of
/// Accelerate's file if that has them. Throws Error(kUnsupported) for settings that stepcast does
/// not model, Error(kInput) for invalid ones, and Error(kUsage) if an option has to supply a value.
FrameworkRun read_fine_tuning_run(std::span<const RunFile> files,
                                  std::map<std::string, std::string> replaced,
                                  const FrameworkOptions& options, const Library& library);

}  // namespace stepcast
