// The variables of a script during its evaluation, and what the evaluation assumes about those
// that come from outside.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/interop/shell/values.h"

namespace stepcast::shell {

/// The array of the positional parameters.
inline constexpr const char* kArguments = "@";
/// The internal variable that counts the arguments removed by `shift`. It exists only while the
/// positional parameters are the script's own arguments, which the user may have given
/// incompletely.
inline constexpr const char* kShifted = "@shifted";
/// The name under which assumptions about the number of the script's arguments are recorded.
inline constexpr const char* kArgumentCount = "#";

/// The internal variable that holds the working directory after a `cd` below the script's own
/// folder. $PWD stays unknown, since the script may have been started elsewhere.
inline constexpr const char* kWorkingFolder = ">folder";

/// What is known about the script's caller.
struct Caller {
  /// The user's values (--set), by name or argument number. They also replace the script's own.
  std::map<std::string, std::string> given = {};
  /// The names that must be set, since the script stops without them. Their values are unknown.
  std::set<std::string> required = {};
  std::int64_t gpus_per_node = 0;  ///< 0: not known
  bool is_job_array = false;
  bool is_slurm = false;  ///< sbatch runs the script, so Slurm's variables are set.
};

class Environment {
 public:
  Environment(const Caller& caller, Unknowns& unknowns, Budget& budget);

  /// Returns "line N" for the current line.
  std::string here() const { return "line " + std::to_string(budget.line); }
  /// Returns the marker of a value that stepcast cannot compute from `inputs`. If `inputs` already
  /// contains an unknown value, the marker inherits that value's reason; otherwise it gets
  /// `reason`.
  std::string unknown(std::string written, std::string_view inputs, const std::string& reason);
  /// Returns a value that is `one` or `other`, depending on the unknown value `cause`.
  std::string either(const std::string& one, const std::string& other, const std::string& cause);

  /// Returns the variable, or null if neither the script nor the user has set it.
  const Variable* find(const std::string& name);
  /// Returns the variable. One that is absent has an unknown value, unless it is assumed unset.
  Variable get(const std::string& name);
  /// Returns the value of a variable or positional parameter as a string.
  std::string text(const std::string& name);
  /// Sets the values of a variable and keeps its attributes. If the user has given a value, that
  /// one stays, unless the script computed the new one from it (since begin_assignment()).
  void assign(const std::string& name, Fields values, bool is_array);
  void assign(const std::string& name, std::string text) {
    assign(name, {{.text = std::move(text)}}, /*is_array=*/false);
  }
  /// Returns whether append() works for an array or a string: the script has set the variable, and
  /// it has no attribute that changes an assignment.
  bool can_append(const std::string& name, bool is_array) const;
  /// Appends to an array or to a string, at the cost of only what is added.
  void append(const std::string& name, const Fields& values);
  void append(const std::string& name, const std::string& text);
  void begin_assignment() { just_read_.clear(); }
  /// Stores data of the interpreter, such as a command's output, under a name of its own.
  void store(const std::string& name, std::string text);

  /// If all unknown pieces of `text` come from the environment, assumes that they are unset and
  /// returns the rest; otherwise returns `text`.
  std::string assuming_unset(const std::string& text);
  /// Returns whether `text` is empty, if that is known.
  std::optional<bool> is_empty(std::string_view text) const;

  /// Returns the exported variables whose values are known.
  std::map<std::string, std::string> known_exports();
  /// Makes all variables but Slurm's unknown, because code that is not read may have set them.
  void forget_variables(const std::string& reason);
  /// Returns a copy of the state, and charges the copy to the work budget.
  State snapshot();
  /// Merges `other` into the current state after a branch on the unknown value `cause`. Variables
  /// that differ between the two states become unknown.
  void merge(State other, const std::string& cause);
  /// Makes the variables unknown in which the state differs from `other`, and adds them to
  /// `widened`. Returns whether any was not in `widened` yet.
  bool widen(State other, std::set<std::string>& widened, const std::string& reason);

  const Caller& caller;
  Unknowns& unknowns;
  Budget& budget;
  State state;
  std::set<std::string> flag_variables;  ///< variables to which the script assigns flags
  std::set<std::string> assumed_unset;
  std::string last_tested;  ///< the last name that a test assumed to be unset
  std::set<std::string> given_and_read;
  std::map<std::string, int> replaced_lines;  ///< line of each assignment that --set overrides

 private:
  Variable absent(const std::string& name, const State& from);
  std::string outside_value(const std::string& name);
  Variable merged(const Variable& one, const Variable& other, const std::string& cause);

  std::set<std::string> just_read_;
};

}  // namespace stepcast::shell
