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

/// The format of a RunFile that stands for a log of the Trainer, whose arguments are in `replaced`.
inline constexpr std::string_view kTrainerLogFormat = "trainer-log";
/// The format of a RunFile whose arguments are those of a user's program around the Trainer.
inline constexpr std::string_view kCustomProgramFormat = "custom-program";

/// Only a log may be larger.
inline constexpr std::size_t kMaxRunFileBytes = std::size_t{4} << 20;

struct RunFile {
  std::string format;  ///< as format_of() names it
  std::string path;
  std::string text;
  /// These replace or add to the settings in `text`. One without values is null.
  std::vector<Flag> arguments = {};
};

/// Returns the settings of `file` with its arguments, and with `replaced` in place of either.
Config config_of(const RunFile& file, const std::map<std::string, std::string>& replaced);

/// Returns the run that `files` describe together: at most one training configuration, one file of
/// Accelerate and one of DeepSpeed. `replaced` overrides keys of the training configuration, or of
/// Accelerate's file if that has them. Throws Error(kUnsupported) for settings that stepcast does
/// not model, Error(kInput) for invalid ones, and Error(kUsage) if an option has to supply a value.
FrameworkRun read_fine_tuning_run(std::span<const RunFile> files,
                                  std::map<std::string, std::string> replaced,
                                  const FrameworkOptions& options, const Library& library);

}  // namespace stepcast
