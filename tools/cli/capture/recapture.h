// Captures a script again, for other GPUs or with other arguments.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "sim/advice/advice.h"
#include "sim/question/replica_search.h"
#include "tools/cli/capture/recipes.h"

namespace stepcast::cli {

/// These are the names and values of arguments of a script.
using ScriptArguments = std::vector<std::pair<std::string, std::string>>;

/// Returns `command` with the argument `name` set to `value`, in the form in which the command
/// has it, or else as --name=value. The values "on" and "off" add and remove a switch.
UserCommand with_argument(UserCommand command, const std::string& name, const std::string& value);

/// Captures the script of the record `file`, whose recipe is `original`, on other GPUs or with
/// other `arguments`. Returns the path of the new record, in a folder next to `file`. A record that
/// an earlier command has captured from the same inputs is reused. Throws Abort if the inputs of
/// `file` have changed.
std::string captured_again(const std::string& file, const CaptureRecipe& original,
                           const Topology& topology, std::int64_t gpus,
                           const ScriptArguments& arguments, const Library& library);

/// Returns the function that captures the script of `captured` on other GPUs, or an empty one if
/// its command is not known. `library` must outlive it.
CaptureOnGpus capture_again_for(const Scenario& captured, const Library& library);

/// Returns the function that captures the script of `captured` with forced edits. Both arguments
/// must outlive it. Throws Error(kUsage) if the script's command is not known.
CaptureWithEdits capture_with_edits(const Scenario& captured, const Library& library);

}  // namespace stepcast::cli
