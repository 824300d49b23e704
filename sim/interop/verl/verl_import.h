// Imports a run of verl: GRPO and its relatives from a launch script or a log, and supervised
// fine-tuning from a script.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "sim/interop/importers/run_import.h"

namespace stepcast {

inline constexpr std::string_view kVerlFormat = "verl";

/// Returns whether `file` is a launch script or a log of verl.
bool is_verl_file(const std::string& file);

struct VerlInput {
  std::string file;
  std::string log = {};  ///< the log of a script; may be empty
  /// The values of --set: overrides of verl, which have a dot in their name, and shell variables.
  std::map<std::string, std::string> settings = {};
  FrameworkOptions options = {};  ///< `mean_length` is that of the responses
  std::int64_t run = 0;           ///< selects one of the script's runs, from 1; 0: the only one
  /// For a measured run: the mean response length, in case its log has only a progress bar.
  /// With 0, such a log is an error.
  std::optional<std::int64_t> unlogged_length = {};
};

/// Imports the run, and checks that the resulting scenario loads. Throws Error(kUnsupported) with
/// the name of each feature that is not modeled, and Error(kInput) for values that the script does
/// not show.
ImportedRun import_verl(VerlInput input, const Library& library);

}  // namespace stepcast
