// Extracts Megatron-LM flags from launch scripts, flag lists, YAML files and command lines.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Returns the flags of a launch script, a list of flags, or a YAML map from flags to values as in
/// Megatron-LM's tests. See read_script_flags() for the meaning of `variables` and the errors
/// thrown.
FlagList megatron_script_flags(const std::string& text, const std::string& file,
                               const std::map<std::string, std::string>& variables);

/// Returns the flags in `words`, the arguments of a command line that the shell has already
/// expanded. See read_command_flags(). `source` is shown in place of a file name in error messages.
FlagList megatron_command_flags(const std::vector<std::string>& words,
                                const std::map<std::string, std::string>& variables,
                                const std::string& source = "the arguments");

}  // namespace stepcast
