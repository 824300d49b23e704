// Imports a verl run. GRPO and related algorithms are imported from a launch script or a log, and
// supervised fine-tuning from a launch script.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "sim/apps/interop/importers/run_import.h"

namespace stepcast {

inline constexpr std::string_view kVerlFormat = "verl";

/// Returns whether `file` is a launch script or a log of verl.
bool is_verl_file(const std::string& file);

struct VerlInput {
  std::string file;
  std::string log = {};  ///< path of the run's log if `file` is a script; may be empty
  /// The --set values. A name with a dot overrides a verl setting, and any other name sets a shell
  /// variable.
  std::map<std::string, std::string> settings = {};
  FrameworkOptions options = {};  ///< `options.mean_length` is the mean response length
  /// The 1-based number of the run to import if the script starts several. With 0, the script must
  /// start only one.
  std::int64_t run = 0;
  /// The mean response length to assume if the log has step times from a progress bar but no
  /// lengths. A value of 0 makes such a log an error. Set only if the run is imported for its
  /// measured times.
  std::optional<std::int64_t> unlogged_length = {};
};

/// Imports the run, and checks that the resulting scenario loads. Throws Error(kUnsupported) with
/// the name of each feature that is not modeled, and Error(kInput) if a required value cannot be
/// determined from the script.
ImportedRun import_verl(VerlInput input, const Library& library);

}  // namespace stepcast
