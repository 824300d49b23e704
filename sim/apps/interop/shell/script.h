// Finds the commands that a bash script would run, without running it.
//
// This is abstract interpretation. Anything that only a real run could determine, such as a
// program's output or the contents of an unreadable file, becomes an unknown value (values.h). If a
// condition is unknown, both branches are evaluated, and variables that differ between them become
// unknown. So every word with a known value equals the word that bash would produce, under the
// assumptions listed in the result.
//
// The supported subset of bash is listed in tools/manual/import-and-export.md and is frozen: fix
// bugs, but do not add features. A script that needs more can call `stepcast import megatron-lm --
// ARGS` in place of its launcher.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/apps/interop/shell/named_files.h"
#include "sim/apps/interop/shell/values.h"
#include "sim/base/messages/note.h"

namespace stepcast::shell {

/// One invocation of an external program by the script.
struct Invocation {
  Fields words = {};
  int line = 0;
  int caller_line = 0;  ///< line of the outermost enclosing function call; 0: none
  /// If the command runs only under a condition that could not be evaluated, this is the
  /// placeholder for that condition (a marker; see values.h).
  std::string condition = {};
  /// The exported variables with known values. Recorded only for a training command, that is, one
  /// that has a launcher or the `wanted` flag passed to evaluate_script().
  std::map<std::string, std::string> environment = {};
  std::map<std::string, std::string> unknown_environment = {};  ///< the other exported variables
  NamedFiles files = {};  ///< recorded only for a training command

  /// Returns the value of an exported variable, which may be unknown, or "" if it is not set.
  std::string variable(const std::string& name) const;
  /// Returns the file `name`, or nothing if only a substitute or no file is found.
  std::optional<NamedFile> exact_file(const std::string& name) const;
};

struct EvaluatedScript {
  Unknowns unknowns = {};
  std::vector<Invocation> invocations = {};
  /// The commands found in text that the script prints or writes to files. Only text that contains
  /// evaluate_script()'s `wanted` flag is searched.
  std::vector<Invocation> printed = {};
  /// The variables that contain flags when the script ends, each split into words.
  std::map<std::string, Fields> flag_variables = {};
  /// The exported variables that have known values when the script ends.
  std::map<std::string, std::string> exports = {};
  Fields unread = {};  ///< the files that the script sources or starts, and that cannot be read
  bool may_have_nodes = false;  ///< whether #SBATCH lines or PET_NNODES may request several nodes
  int exit_line = 0;  ///< the line of an `exit` that is certain to end the script; 0 if none is
  std::string exit_message = {};  ///< the message that the script prints just before that `exit`
  std::vector<Note> assumed = {};
  /// The names given with --set that the script never reads.
  std::vector<std::string> unread_names = {};
};

/// Returns a script's text without its byte order mark and carriage returns. Also replaces the byte
/// values 0 to 2 with '?', because the interpreter uses such bytes to mark values that it cannot
/// evaluate.
std::string plain_script(std::string_view text);

/// Returns whether `text` may contain `flag`, spelled with dashes or underscores. Where `text` has
/// a placeholder for a value that could not be evaluated, the candidates for that value in
/// `unknowns` are searched too.
bool has_flag(const Unknowns& unknowns, std::string_view text, const std::string& flag);

/// Evaluates `text`, the contents of the script `file`. Other scripts that it sources or starts are
/// looked up relative to `file`.
///
/// `given` holds the user's values for variables and for positional arguments (key "1" for $1).
/// They also override the script's own assignments. `wanted` is a flag that identifies the training
/// command, such as --num-layers. A string that contains this flag and is passed to a program such
/// as ssh is evaluated as a command. `gpus_per_node` is used as the result of
/// torch.cuda.device_count(); 0 means unknown.
///
/// Throws Error(kInput) if the evaluation reaches a syntax error, a word exceeds 1 MiB, the nesting
/// exceeds 200 levels, or more than 128 MiB of data are processed in total.
EvaluatedScript evaluate_script(const std::string& text, const std::string& file,
                                const std::map<std::string, std::string>& given,
                                const std::string& wanted, std::int64_t gpus_per_node = 0);

}  // namespace stepcast::shell
