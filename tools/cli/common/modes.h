// Declares which flags each mode of a command reads, so that none is silently ignored.
#pragma once

#include <array>
#include <string_view>

#include "sim/base/error.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

/// Lists of long flag names, each a string with spaces between the names.
using FlagLists = std::array<std::string_view, 7>;
/// Stands for --set, --measured and the flags that set a scenario's fields.
inline constexpr std::string_view kScenarioFlags = "SCENARIO";

/// A mode of a command, with its flags. A flag that it neither reads nor ignores is rejected.
struct Mode {
  std::string_view name;  ///< the mode's name in messages: "--top has no effect on NAME"
  FlagLists reads;
  /// Flags without an effect that an earlier release accepted, so they cause only a warning.
  FlagLists ignores = {};
  std::string_view advice = {};  ///< appended to the error message for a rejected flag
  ErrorKind rejection = ErrorKind::kUsage;
};

/// Warns of the given flags that `mode` ignores, and throws for those that it rejects.
void check_flags(const Mode& mode, const Options& options);

}  // namespace stepcast::cli
