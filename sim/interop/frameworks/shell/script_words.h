// Splits a shell script into commands and words without running it. Variables and arrays that the
// script sets are expanded.
#pragma once

#include <map>
#include <string>
#include <vector>

namespace stepcast {

struct ScriptWord {
  std::string text;
  int line = 0;  ///< 1-based, where the word begins
};

struct ScriptCommand {
  std::vector<ScriptWord> words;
};

struct ScriptCommands {
  std::vector<ScriptCommand> commands;
  /// Line numbers of the conditions that could not be decided, so that `commands` has all their
  /// branches (script_branches.h).
  std::vector<int> branches;
  /// The shell variables as they are at the end of the script.
  std::map<std::string, std::string> variables;
  /// Total bytes of all shell variables and words that were expanded and stored; limits the cost of
  /// parsing.
  std::size_t work = 0;
};

/// Splits a launch script into commands without running it. Supports this subset of sh and bash:
/// quotes, comments, continued lines, NAME=value, NAME=(...), ${NAME:-default}, "${NAME[@]}" and
/// $((arithmetic)). Command substitutions and environment variables stay as written, unless
/// `variables` or an #SBATCH line defines them. Throws Error(kInput) for a quote or bracket that is
/// never closed, and for a script whose words come to more than 1 MiB or whose expansions total
/// more than 128 MiB. For a nested script, `work` is the bytes expanded so far.
ScriptCommands read_script(const std::string& text, const std::string& file,
                           std::map<std::string, std::string> variables = {}, std::size_t work = 0);

}  // namespace stepcast
