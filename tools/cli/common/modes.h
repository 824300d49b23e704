// Declares which flags each mode of a command reads, so that none is silently ignored.
#pragma once

#include <array>
#include <string_view>

#include "sim/base/error.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

/// Lists of long flag names, each a string with spaces between the names.
using FlagLists = std::array<std::string_view, 7>;
/// A placeholder in FlagLists that matches --set, --measured and every flag that sets a scenario
/// field.
inline constexpr std::string_view kScenarioFlags = "SCENARIO";
/// The flags for the length and the cost of a whole run, which do not change a step.
inline constexpr std::string_view kWholeRunFlags = "--price --allowance --tokens --epochs";

/// One mode of a command and the flags it accepts. A flag that it does not read is rejected,
/// unless it describes the job or is --today or --verbose. Those get a warning, so that one command
/// line serves several questions about a job.
struct Mode {
  std::string_view name;  ///< the mode's name in messages: "--top cannot be used for NAME"
  FlagLists reads;
  /// The flags that describe the job, but have no effect in this mode.
  std::string_view unused_job_flags = {};
  std::string_view advice = {};  ///< appended to the error message for a rejected flag
  ErrorKind rejection = ErrorKind::kUsage;
};

/// Checks the flags on the command line against `mode`. Throws if the mode rejects a flag, and
/// otherwise prints a warning for each accepted flag that has no effect.
void check_flags(const Mode& mode, const Options& options);
/// Warns of the given ones among `flags`, for a mode called `name` that reads all others.
void warn_of_flags(std::string_view flags, std::string_view name, const Options& options);

}  // namespace stepcast::cli
