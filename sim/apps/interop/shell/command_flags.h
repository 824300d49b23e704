// Converts the shell words (arguments) of a training command into flags. Also decides whether the
// words that could not be evaluated, called "unknown" words, may change the run.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/settings/flag_list.h"
#include "sim/apps/interop/shell/launcher.h"

namespace stepcast {

/// Framework-specific rules for interpreting the flags of a training command.
struct FlagRules {
  std::string marker;  ///< a flag that every training command has
  /// Returns whether the flag can be ignored, because its presence does not affect the imported
  /// run.
  bool (*is_harmless)(std::string_view flag);
  /// Returns whether the flag takes a value that need not be known to import the run.
  bool (*takes_any_value)(std::string_view flag);
  /// Throws Error if the flags describe a kind of run that cannot be imported, whatever values the
  /// user supplies. If `has_all_flags` is false, an unknown word of the command may expand to more
  /// flags.
  void (*reject_other_runs)(FlagList& flags, bool has_all_flags);
};

namespace shell {

struct CommandFlags {
  /// The training script's flags, and its path as the pseudo-flag kProgramFlag.
  std::vector<Flag> flags = {};
  std::vector<Problem> problems = {};  ///< errors for unevaluated words that may change the run
  /// Errors for unevaluated words that affect only the GPU count.
  std::vector<Problem> gpu_problems = {};
  /// A note for each argument of the program that is neither a flag nor the value of one.
  std::vector<Note> stray_words = {};
  bool may_hide_flags = false;  ///< whether an unevaluated word may expand to more flags
  ProcessLaunch launch = {};
};

/// Parses a command of the form "[LAUNCHER...] [PROGRAM.py] FLAG...". Flag names may use _ or -,
/// and a value may follow after =. The last `set_flags` words are the user's --set overrides; an
/// unknown value of a flag that they override is not an error. The `file` of each returned problem
/// is left empty.
CommandFlags read_command(const Invocation& call, const Unknowns& unknowns, const FlagRules& rules,
                          std::size_t set_flags = 0);

/// Appends to `problems` why each unknown part of `word` is unknown. `role` describes the word, as
/// in "the value of --nnodes".
void explain_unknown(std::vector<Problem>& problems, const Unknowns& unknowns, const Field& word,
                     const std::string& role);

/// Returns the normalized flag name in `word`, such as "--num-layers" for "--num_layers=4", or ""
/// if `word` is not a flag.
std::string flag_name(std::string_view word);

}  // namespace shell
}  // namespace stepcast
