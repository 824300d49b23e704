// Finds the configuration and the logs in the folder of one run.
#pragma once

#include "sim/apps/interop/importers/run_import.h"

namespace stepcast {

inline constexpr std::string_view kLaunchScriptFormat = "trainer-script";
inline constexpr std::string_view kOutputFolderFormat = "trainer-output";

/// Returns whether `path` is a Hugging Face Trainer output folder or a Weights & Biases run folder.
bool is_run_folder(const std::string& path);

/// Sets the format and `given_log` of `input`, whose path must be a run folder (see
/// is_run_folder()) or a file in such a folder. Throws Error(kInput) for a Weights & Biases run
/// whose configuration is not recognized.
void recognize_run_folder(RunInput& input, const ReadLog& read_log);

}  // namespace stepcast
