// Converts the words of a training command into flags, and decides whether the words that could not
// be evaluated ("unknown" words) may change the run.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/interop/settings/flag_list.h"
#include "sim/interop/shell/values.h"

namespace stepcast {

/// What the reader of a command must know about a framework's flags.
struct FlagRules {
  std::string marker;  ///< a flag that every training command has
  /// Returns whether the run is the same with and without the flag.
  bool (*is_harmless)(std::string_view flag);
  /// Returns whether the flag needs a value, and the run is the same with any value.
  bool (*takes_any_value)(std::string_view flag);
  /// Throws Error if the flags describe a kind of run that cannot be imported, whatever values the
  /// user supplies. If `has_all_flags` is false, an unknown word of the command may expand to more
  /// flags.
  void (*reject_other_runs)(FlagList& flags, bool has_all_flags);
};

namespace shell {

struct CommandFlags {
  /// The program (kProgramFlag), its flags, and the launcher's --nnodes and --nproc-per-node
  /// or --world-size.
  std::vector<Flag> flags = {};
  std::vector<Problem> problems = {};      ///< the unknown words that may change the run
  std::vector<Problem> gpu_problems = {};  ///< unknown words that affect only the GPU count
  bool may_hide_flags = false;             ///< An unknown word may hold further flags.
  bool may_have_nodes = false;  ///< Without --nnodes, the launcher may still span several nodes.
  bool is_one_process = false;  ///< The command has no launcher, and no mpirun.
};

/// Reads "LAUNCHER... PROGRAM.py FLAG...", of which the first two parts may be missing. Flags may
/// be spelled with _ or -, and with = before the value. The last `set_flags` words are the user's,
/// which replace unknown values. The problems have no file.
CommandFlags read_command(const Fields& words, const Unknowns& unknowns, const FlagRules& rules,
                          std::size_t set_flags = 0);

/// Returns the name of the flag that `word` is, with dashes ("--num-layers"), or "" for a value.
std::string flag_name(std::string_view word);

}  // namespace shell
}  // namespace stepcast
