// The files on which a record depends: the script, its modules and its configuration.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace stepcast::cli {

/// Maps the absolute path of each input to a signature that changes when the file does.
using ScriptInputs = std::map<std::string, std::string>;

/// Returns the inputs among the `files` that a command has read since `start`. These are the
/// modules of installed packages, and all other text files of up to 1 MiB outside the system's
/// folders and `ignored_folders`. A file that was changed since `start` will never match.
ScriptInputs inputs_among(const std::vector<std::string>& files,
                          std::chrono::system_clock::time_point start,
                          const std::vector<std::string>& ignored_folders);

/// Returns the path of an input that has changed or is gone.
std::optional<std::string> changed_input(const ScriptInputs& inputs);

}  // namespace stepcast::cli
