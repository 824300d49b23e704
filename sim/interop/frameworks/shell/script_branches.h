// Decides which commands of a shell script run: those of `if`, `case`, `&&` and `||`. Only tests of
// known values are decided. Of any other condition all branches run, and its line is recorded.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/interop/frameworks/shell/script_words.h"

namespace stepcast {

class ScriptBranches {
 public:
  /// Returns whether the current command is known not to run.
  bool skips() const { return is_short_circuited_ || is_in_skipped_branch(); }
  bool expects_pattern() const { return !open_.empty() && open_.back().expects_pattern; }

  /// Follows the next word of `command`. Returns true if the word is part of a `case` statement,
  /// in which case the caller discards it together with `command`.
  bool takes_word(const ScriptCommand& command, const ScriptWord& word);
  /// Follows the end of a command, which has no words if it only assigns variables.
  void end_command(const ScriptCommand& command);
  /// Follows the operator after a command, such as "&&", ";;" or a newline.
  void follow_operator(std::string_view name);

  /// Returns the lines of the conditions that could not be decided.
  const std::vector<int>& undecided_lines() const { return undecided_; }

 private:
  /// An `if` or a `case` whose end has not come yet.
  struct Open {
    bool settled = false;  ///< No later branch can be taken.
    bool skips = false;    ///< The current branch is not taken.
    bool is_case = false, expects_pattern = false, matches = false;
    std::optional<std::string> subject = {};  ///< the word of a `case`, if it is known
  };

  bool is_in_skipped_branch() const { return !open_.empty() && open_.back().skips; }
  void follow_keyword(const ScriptWord& word);
  void follow_pattern(const ScriptWord& word);
  void begin_case(const ScriptCommand& command);
  void note_undecided(int line);

  std::vector<Open> open_;
  std::vector<int> undecided_;
  /// The exit status of the commands that && and || have joined so far, if it is known.
  std::optional<bool> status_;
  bool follows_unknown_ = false;     ///< The command before && or || has an unknown status.
  bool is_short_circuited_ = false;  ///< The command after && or || does not run.
  int test_line_ = 0;                ///< The last command was a test in this line; 0: it was none.
  int condition_line_ = 0;           ///< The `if` or `elif` before the next `then`; 0: none.
  bool after_elif_ = false;
};

}  // namespace stepcast
