// The syntax tree of a bash script.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/interop/shell/values.h"

namespace stepcast::shell {

struct Command;
struct Word;

/// A piece of a word: literal text or one expansion.
struct WordPart {
  enum class Kind : std::uint8_t { kText, kParameter, kArithmetic, kSubstitution, kUnsupported };
  Kind kind = Kind::kText;
  bool is_quoted = false;
  std::string text = {};                   ///< the literal text, or the name of the parameter
  std::string written = {};                ///< the expansion as the script spells it, shortened
  char prefix = 0;                         ///< the # of ${#x} or the ! of ${!x}
  std::string operation = {};              ///< such as the :- of ${x:-y}
  std::shared_ptr<const Word> index = {};  ///< the subscript, if there is one
  /// The operands of the operation, or the arithmetic expression.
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
  std::string operation = {};  ///< with its descriptor: ">", "2>>", "<<"
  Word target = {};            ///< the file, or the text of a here-document
};

struct Command {
  enum class Kind : std::uint8_t {
    kSimple,      ///< `assignments`, then `words`; `declared` are the arguments of `export` etc.
    kSequence,    ///< `children`, each of which may have a `joiner`
    kNot,         ///< one child
    kPipeline,    ///< `children`
    kSubshell,    ///< one child
    kIf,          ///< pairs of condition and body, and then the `else` body, if any
    kWhile,       ///< condition, body and, for `for ((...))`, the step; `name` may be "until"
    kFor,         ///< variable `name`, `words` and one child
    kCase,        ///< one word; each child has its patterns as `words` and its terminator as `name`
    kFunction,    ///< `name` and one child
    kArithmetic,  ///< one word; with the `name` "for", it sets no status
    kTest,        ///< the `words` between [[ and ]]
    kError,       ///< The rest of the script cannot be parsed; `name` is the reason.
  };
  Kind kind = Kind::kSequence;
  int line = 0;
  char joiner = 0;  ///< '&' after &&, '|' after ||
  std::string name = {};
  std::vector<Assignment> assignments = {}, declared = {};
  std::vector<Word> words = {};
  std::vector<Redirection> redirections = {};
  std::vector<Command> children = {};
};

struct ParsedScript {
  Command commands = {};
  /// The variables to which the script assigns flags anywhere, even in code that does not run.
  std::set<std::string> flag_variables = {};
};

/// Parses a script. A syntax error becomes a kError command, because bash runs what precedes it. If
/// `line` is not 0, all commands get this line, as those of `eval` and `source` do. Throws
/// Error(kInput) if `budget` is exhausted.
ParsedScript parse_script(std::string_view text, int line, Budget& budget);

}  // namespace stepcast::shell
