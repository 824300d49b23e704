// Finds the commands that a bash script would run, without running it.
//
// The evaluation is abstract: what only a real run would know (the output of a program, a file
// that cannot be read) is an unknown value (values.h). Both branches of a condition on an unknown
// value are evaluated, and the variables in which they differ become unknown. So a word that is
// known here is the word that bash produces, given the assumptions that the result lists.
//
// Its scope is frozen at what tools/manual/import-and-export.md lists: fix its errors, but add no
// more of bash. Other scripts call `stepcast import megatron-lm -- ARGS` in place of the launcher.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/shell/values.h"

namespace stepcast::shell {

/// One call of a program.
struct Invocation {
  Fields words = {};
  int line = 0;
  int caller_line = 0;         ///< line of the outermost enclosing function call; 0: none
  std::string condition = {};  ///< the marker of an undecided condition that it depends on, if any
  /// The exported variables with known values. Recorded only if the call contains
  /// evaluate_script()'s `wanted` flag.
  std::map<std::string, std::string> environment = {};
  /// The texts of the files after --deepspeed-config and --hostfile, by path, if they are
  /// available.
  std::map<std::string, std::string> config_files = {};
  std::string folder = {};  ///< the directory set by `cd`; recorded only with the `wanted` flag
};

struct EvaluatedScript {
  Unknowns unknowns = {};
  std::vector<Invocation> invocations = {};
  /// The commands found in text that the script prints or writes to files. Only text that contains
  /// evaluate_script()'s `wanted` flag is searched.
  std::vector<Invocation> printed = {};
  /// The variables that hold flags at the end, as the words that they expand to.
  std::map<std::string, Fields> flag_variables = {};
  std::map<std::string, std::string> exports = {};  ///< the known exported variables at the end
  Fields unread = {};  ///< the files that the script sources or starts, and that cannot be read
  bool may_have_nodes = false;  ///< Slurm or torchrun's variables may ask for several nodes.
  int exit_line = 0;  ///< the line of an `exit` that is certain to end the script; 0 if none is
  std::string exit_message = {};  ///< what the script prints just before that line
  std::vector<Note> assumed = {};
  std::vector<std::string> unread_names = {};  ///< the names in `given` that the script never reads
};

/// Returns `text` without carriage returns and without the bytes that markers consist of.
std::string plain_script(std::string_view text);

/// Returns whether `text`, or a value that one of its unknown pieces may have, has the word `flag`,
/// which may be spelled with underscores.
bool has_flag(const Unknowns& unknowns, std::string_view text, const std::string& flag);

/// Evaluates the script `text` of the file `file`, beside which it looks for the files that the
/// script sources or starts. `given` has the user's values of variables and of arguments ("1"),
/// which also replace the script's own assignments. `wanted` is a flag of the command of interest:
/// a string with it that is passed to a program such as ssh is read as a command.
/// `gpus_per_node`, unless it is 0, is the result of torch.cuda.device_count().
///
/// Throws Error(kInput) for a syntax error that the evaluation reaches, a word of more than
/// 1 MiB, more than 200 levels of nesting, or more than 128 MiB of work.
EvaluatedScript evaluate_script(const std::string& text, const std::string& file,
                                const std::map<std::string, std::string>& given,
                                const std::string& wanted, std::int64_t gpus_per_node = 0);

}  // namespace stepcast::shell
