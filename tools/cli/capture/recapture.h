// Captures a script again, for other GPUs or with other arguments.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/choose/replicas/replica_search.h"
#include "tools/cli/capture/recipes.h"

namespace stepcast::cli {

/// A list of (name, value) pairs of a script's command-line arguments.
using ScriptArguments = std::vector<std::pair<std::string, std::string>>;

/// Returns `command` with the argument `name` set to `value`. An existing argument keeps its
/// syntax, and a new argument is appended as --name=value. The value "on" adds a boolean flag, and
/// "off" removes it.
UserCommand with_argument(UserCommand command, const std::string& name, const std::string& value);

/// Returns the folder NAME.captures beside the record `file`, for later records and for patches.
std::filesystem::path captures_folder(const std::string& file);

/// Captures a script again on other GPUs or with other `arguments`. `file` is the script's existing
/// record, and `original` holds the command and options that produced it. Returns the path of the
/// new record, in a folder next to `file`. If that record already exists and its inputs are
/// unchanged, it is reused. Throws Abort if the script or its other inputs have changed since
/// `file` was captured. `label` names the capture in the progress message, and the script's own
/// output is shown only if it fails.
std::string captured_again(const std::string& file, const CaptureRecipe& original,
                           const Topology& topology, std::int64_t gpus,
                           const ScriptArguments& arguments, const Library& library,
                           const std::string& label = "capture");

/// Lets a search with `options` capture the script of `captured` again on other GPUs. Does nothing
/// if the script's command line is not in the user's cache. `library` must outlive `options`.
void allow_new_captures(const Scenario& captured, const Library& library, ReplicaOptions& options);

}  // namespace stepcast::cli
