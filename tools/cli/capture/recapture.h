// Captures a script again, for other GPUs or with other arguments.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "sim/question/replica_search.h"
#include "tools/cli/capture/recipes.h"

namespace stepcast::cli {

/// A list of (name, value) pairs of a script's command-line arguments.
using ScriptArguments = std::vector<std::pair<std::string, std::string>>;

/// Returns `command` with the argument `name` set to `value`. An existing argument keeps its
/// syntax, and a new argument is appended as --name=value. The value "on" adds a boolean flag, and
/// "off" removes it.
UserCommand with_argument(UserCommand command, const std::string& name, const std::string& value);

/// Captures a script again on other GPUs or with other `arguments`. `file` is the script's existing
/// record, and `original` holds the command and options that produced it. Returns the path of the
/// new record, in a folder next to `file`. If that record already exists and its inputs are
/// unchanged, it is reused. Throws Abort if the script or its other inputs have changed since
/// `file` was captured.
std::string captured_again(const std::string& file, const CaptureRecipe& original,
                           const Topology& topology, std::int64_t gpus,
                           const ScriptArguments& arguments, const Library& library);

/// Returns a callback that captures the script of `captured` again on other GPUs. The callback is
/// empty if the script's command line is not in the user's cache. `library` must outlive the
/// callback.
CaptureOnGpus capture_again_for(const Scenario& captured, const Library& library);

}  // namespace stepcast::cli
