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
  /// Lines of "if" and "case", of which every branch is in `commands`. Only a single comparison of
  /// known words, such as [ "$SIZE" = 7B ], rules a branch out.
  std::vector<int> branches;
  /// Holds the variables as they are at the end of the script.
  std::map<std::string, std::string> variables;
  /// Measures, in bytes, all variables and words that were expanded and stored.
  std::size_t work = 0;
};

/// Reads sh and bash as launch scripts use them: quotes, comments, continued lines, NAME=value,
/// NAME=(...), ${NAME:-default}, "${NAME[@]}" and $((arithmetic)). What the script does not say
/// (output of commands, variables of the machine) stays as it is written, unless `variables` has
/// it. Throws Error(kInput) for a quote or bracket that is never closed, and for a script whose
/// words come to more than 1 MiB or whose work exceeds 128 MiB. A script inside another one passes
/// the work so far as `work`.
ScriptCommands read_script(const std::string& text, const std::string& file,
                           std::map<std::string, std::string> variables = {}, std::size_t work = 0);

}  // namespace stepcast
