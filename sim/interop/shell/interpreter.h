// The evaluator behind evaluate_script(). Words, commands and programs call each other, so one
// class evaluates all; each group of its members has its own source file.
#pragma once

#include <deque>
#include <functional>
#include <optional>

#include "sim/interop/shell/environment.h"
#include "sim/interop/shell/script.h"
#include "sim/interop/shell/syntax.h"

namespace stepcast::shell {

/// The result of an expansion before it is split into fields.
struct Piece {
  enum class Kind : std::uint8_t {
    kQuoted,
    kLiteral,   ///< unquoted text of the script
    kExpanded,  ///< an unquoted result, which is split
    kBreak,     ///< the boundary between two elements of an array, with the text that joins them
  };
  Kind kind = Kind::kQuoted;
  std::string text = {};
  bool is_spread = false;  ///< whether it has an unquoted unknown value, as in Field
};
using Pieces = std::vector<Piece>;

/// Returns whether the glob `pattern` matches all of `text`.
bool matches_pattern(const std::string& text, const std::string& pattern);

/// Returns the words that brace expansion makes of `word`, as of {1..4} and {a,b}, or none if it
/// has no such braces.
std::vector<Word> expand_braces(const Word& word, Budget& budget);

/// Returns the output of a program without side effects, such as echo, expr or seq, if `words` are
/// a use of it that is modeled. `input` is its standard input.
std::optional<std::string> output_of_utility(const Fields& words, const std::string& input,
                                             Budget& budget);

/// Returns whether `grep -q TEXT` finds a plain text in `input`, if `words` are that command.
std::optional<bool> quiet_grep_result(const Fields& words, const std::string& input);

class Interpreter {
 public:
  Interpreter(const Caller& caller, const std::string& file, std::string wanted, Budget& budget,
              EvaluatedScript& result);

  /// Evaluates the main script, and fills the result.
  void run_main(const std::string& text);
  /// Returns the last name that a test assumed to be unset.
  const std::string& last_tested() const { return environment_.last_tested; }

 private:
  using Action = std::function<void()>;
  /// The target of an exit, return, break or continue. It holds the merged state of all paths that
  /// jump there.
  using Landing = std::optional<State>;
  struct Loop {
    Landing broken = {}, continued = {};
  };
  /// What a subshell or function must not share with its caller.
  struct Scope {
    Landing* exited = nullptr;
    Landing* returned = nullptr;
    std::vector<Loop*> loops = {};
    std::string locals = {};  ///< the prefix of the names that hold shadowed variables
    int caller_line = 0;
  };

  State& state() { return environment_.state; }

  // Control flow: interpreter.cpp.
  void run(const Command& command);
  void run_compound(const Command& command);
  void run_text(const std::string& text, int line);
  /// Runs `yes` if the status is 0, `no` if it is not, and both if it is unknown.
  void branch(const Action& yes, const Action& no);
  void run_if(const Command& command, std::size_t first);
  void run_case(const Command& command, const std::string& subject, std::size_t first,
                const std::string& unmatched);
  void run_clause(const Command& command, const std::string& subject, std::size_t index);
  void run_while(const Command& command);
  void run_for(const Command& command);
  /// Evaluates a loop whose number of iterations is unknown.
  void repeat(Loop& loop, const Action& iteration, std::string_view cause);
  void jump(Landing& landing);
  void land(Landing& landing);
  void run_subshell(const Action& action);
  void run_pipeline(const Command& command);
  void call(const Command& body, Fields arguments);
  void with_redirections(const Command& command, const Action& action);
  std::string captured(const Action& action);
  void print(const std::string& text);
  void set_status(bool is_success) { state().status = is_success ? "0" : "1"; }

  // Words: expansion.cpp.
  Pieces pieces_of(const Word& word);
  Fields fields_of(const std::vector<Word>& words);
  void split(const Pieces& pieces, int line, Fields& fields);
  std::string text_of(const Word& word);
  std::string pattern_of(const Word& word);
  /// Returns the value of an arithmetic expression as text, or the marker of an unknown value.
  std::string arithmetic(const std::string& expression, const std::string& written);
  std::string unsupported(const std::string& written, std::string_view inputs = "");
  Variable parameter(const WordPart& part);
  Variable element(const std::string& name, const std::string& subscript);
  Pieces parameter_pieces(const WordPart& part);
  Pieces with_default(const WordPart& part, const Variable& value);
  Pieces as_pieces(const WordPart& part, const Variable& value);
  std::string edited(const WordPart& part, const std::string& text);

  // Tests: conditions.cpp.
  class Test;
  void run_test(const Command& command);
  void run_test(const Fields& words);

  // Assignments: assignments.cpp.
  void assign(const Assignment& assignment, const Action& before_store = {});
  void assign_text(const std::string& name, std::string text);
  void assign_element(const std::string& name, const std::string& subscript, std::string text);

  // Simple commands: builtins.cpp.
  void run_simple(const Command& command);
  void dispatch(const Command& command, Fields words);
  bool run_builtin(const Fields& words);
  void run_jump(const Fields& words);
  void run_declare(const Command& command, const Fields& words);
  void run_set(const Fields& words);
  void run_shift(const Fields& words);
  void run_read(const Fields& words);
  void run_cd(const Fields& words);

  // Other programs and files: programs.cpp.
  void run_program(const Fields& words);
  std::string unread_code(const Fields& words);
  bool run_shell(const Fields& words, std::size_t shell);
  bool run_inner_script(const Fields& words);
  void run_child(const Fields& launcher, const std::string& text, const Fields& arguments);
  void run_source(const Fields& words);
  std::optional<std::string> file_text(const std::string& path);
  void assume(Note note);
  /// Returns the folder that `cd` has selected, or "" if there is none or it is unknown.
  std::string working_folder();
  std::string absolute(const std::string& path);
  void add_named_files(Invocation& call);
  std::optional<std::string> device_count_output(const Fields& words);

  // The main script: script.cpp.
  /// Sets the variables that Slurm derives from the #SBATCH lines of `text`.
  void set_slurm_variables(const std::string& text);
  void read_printed_commands();

  Environment environment_;
  Budget& budget_;
  EvaluatedScript& result_;
  std::string path_, wanted_;
  std::deque<Command> trees_;  ///< keeps the bodies of functions alive
  Scope scope_;
  std::string condition_;       ///< the innermost undecided condition around the current command
  std::string last_condition_;  ///< the undecided condition that was met last
  std::string output_;          ///< the internal variable that captures standard output, if any
  std::string input_;           ///< standard input
  Fields launcher_;     ///< the words of torchrun or mpirun, if that has started the current shell
  Fields printed_;      ///< printed text that contains the `wanted_` flag
  Field last_printed_;  ///< the beginning of the latest output
  int serial_ = 0;      ///< makes the names of outputs and shadowed variables unique
  std::set<std::string> exported_;  ///< the names that were passed to `export`
  int eval_depth_ = 0;
};

}  // namespace stepcast::shell
