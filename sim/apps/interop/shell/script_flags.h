// The flags of a training job, from its launch script or from its expanded command line.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/apps/interop/shell/command_flags.h"

namespace stepcast {

/// Returns the flags of the training command in the script `text`. The text may also be a bare list
/// of flags, or a script that only defines or prints the flags. `variables` holds the --set values:
/// a name with a dash, such as "vocab-size", sets a flag, and any other name sets a shell variable
/// or a positional argument ("1" for $1).
///
/// Throws Error(kInput) if the script has no training command or several different ones, or if a
/// value that cannot be evaluated may change the run. `advice` is the last line of that error.
/// Throws Error(kUsage) if --set names a variable that the script never reads.
FlagList read_script_flags(const std::string& text, const std::string& file, const FlagRules& rules,
                           const std::map<std::string, std::string>& variables,
                           const std::string& advice);

/// Returns the flags in `words`, a command line that the shell has already expanded. The command
/// may begin with a launcher, the launcher's options or the program. `variables` holds the --set
/// values, which may set only flags. `file` is shown as the location in error messages.
FlagList read_command_flags(const std::vector<std::string>& words, const std::string& file,
                            const FlagRules& rules,
                            const std::map<std::string, std::string>& variables);

/// Throws Error(kUsage) if a --set entry in `variables` names a shell variable instead of a flag.
/// Call it for inputs that are not scripts and so have no variables.
void require_only_flags(const std::map<std::string, std::string>& variables);

}  // namespace stepcast
