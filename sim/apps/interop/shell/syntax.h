// The syntax tree of a bash script.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/shell/values.h"

namespace stepcast::shell {

struct Command;
struct Word;

/// A piece of a word: literal text or one expansion.
struct WordPart {
  enum class Kind : std::uint8_t { kText, kParameter, kArithmetic, kSubstitution, kUnsupported };
  Kind kind = Kind::kText;
  bool is_quoted = false;
  std::string text = {};                   ///< the literal text, or the name of the parameter
  std::string written = {};                ///< the expansion's source text, truncated for messages
  char prefix = 0;                         ///< the # of ${#x} or the ! of ${!x}
  std::string operation = {};              ///< the expansion operator, such as :- in ${x:-y}
  std::shared_ptr<const Word> index = {};  ///< the subscript, if there is one
  /// The operands of an expansion, such as the y of ${x:-y}, or the expression inside $((...)).
  std::vector<std::shared_ptr<const Word>> operands = {};
  std::shared_ptr<const Command> body = {};  ///< the command inside a command substitution
};

struct Word {
  std::vector<WordPart> parts = {};
  int line = 0;

  /// Returns the word's text if it contains no quotes or expansions, and "" otherwise.
  std::string_view literal() const {
    return parts.size() == 1 && parts[0].kind == WordPart::Kind::kText && !parts[0].is_quoted
               ? std::string_view(parts[0].text)
               : std::string_view();
  }
};

struct Assignment {
  std::string name = {};
  std::vector<Word> index = {};  ///< the subscript, if there is one
  bool appends = false, is_array = false;
  std::vector<Word> values = {};  ///< one word, or the elements of an array
};

struct Redirection {
  std::string operation = {};  ///< the operator with any file descriptor: ">", "2>>", "<<"
  Word target = {};            ///< the file, or the text of a here-document
};

struct Command {
  enum class Kind : std::uint8_t {
    /// A simple command: `assignments`, then `words`. `declared` holds the assignments that are
    /// arguments of `export`, `local` and the like.
    kSimple,
    kSequence,  ///< a list of `children`, which `joiner` may connect with && or ||
    kNot,       ///< `! command`; the command is the only child
    kPipeline,  ///< `a | b`; `children` are the stages
    kSubshell,  ///< `( ... )` or `... &`; the body is the only child
    kIf,        ///< `children` are condition/body pairs, then the `else` body, if any
    /// A loop whose `children` are the condition, the body and, in `for ((...))`, the increment.
    /// `name` is "until" for an until loop.
    kWhile,
    kFor,  ///< `for name in words`; the body is the only child
    /// `case words[0] in`. Each child is a clause, with its patterns in `words` and its terminator,
    /// such as ";;", in `name`.
    kCase,
    kFunction,  ///< the definition of the function `name`; the body is the only child
    /// The arithmetic command `(( words[0] ))`. If it is the initializer or the increment of `for
    /// ((...))`, `name` is "for" and the command leaves $? unchanged.
    kArithmetic,
    kTest,   ///< the `words` between [[ and ]]
    kError,  ///< The rest of the script cannot be parsed; `name` is the reason.
  };
  Kind kind = Kind::kSequence;
  int line = 0;
  char joiner = 0;  ///< '&' if && precedes the command, '|' if || does, otherwise 0
  std::string name = {};
  std::vector<Assignment> assignments = {}, declared = {};
  std::vector<Word> words = {};
  std::vector<Redirection> redirections = {};
  std::vector<Command> children = {};
};

struct ParsedScript {
  Command commands = {};
  /// The shell variables that are assigned command-line flags, as in ARGS="--fp16", anywhere in the
  /// script, even in code that does not run.
  std::set<std::string> flag_variables = {};
};

/// Parses a script. A syntax error becomes a kError command instead of being thrown, because bash
/// still runs the commands before it. If `line` is not 0, it becomes the line number of every
/// command; this is used for `eval` and `source`. Throws Error(kInput) if `budget` is exhausted.
ParsedScript parse_script(std::string_view text, int line, Budget& budget);

}  // namespace stepcast::shell
