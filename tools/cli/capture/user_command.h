// Parses the user's training command, and formats it with possible secrets redacted.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/isolation/isolated_run.h"

namespace stepcast::cli {

/// Splits a command line into its leading environment assignments (NAME=VALUE) and the program with
/// its arguments. If Python would read its source code from standard input, that code is read here
/// and passed with -c. Throws Error(kUsage) if the command names no program.
UserCommand user_command(const std::vector<std::string>& words);

/// Returns a redacted command line to store in a capture record, which users may share. It omits
/// the Python interpreter and the environment variables, and replaces each argument with <hidden>
/// unless the argument is known to be harmless.
std::string shown_command(const UserCommand& command);

}  // namespace stepcast::cli
