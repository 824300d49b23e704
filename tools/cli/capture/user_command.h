// Reads the command that the user has typed, and shows it without its secrets.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/isolation/isolated_run.h"

namespace stepcast::cli {

/// Separates the NAME=VALUE words before a command. A program that Python would read from
/// stepcast's standard input becomes an argument. Throws Error(kUsage) if there is no program.
UserCommand user_command(const std::vector<std::string>& words);

/// Returns the command for a record, which people share. It has no interpreter and no variables,
/// and every word reads <hidden> unless it is known to be harmless.
std::string shown_command(const UserCommand& command);

/// Returns the first scheme of remote storage in the command, such as "s3://", or "".
std::string remote_storage_in(const UserCommand& command);

}  // namespace stepcast::cli
