// The recursive-descent parser that implements parse_script(). Words and commands can be nested in
// each other, so one class parses both: words in word_parser.cpp, commands in command_parser.cpp.
#pragma once

#include <initializer_list>
#include <optional>

#include "sim/apps/interop/shell/syntax.h"

namespace stepcast::shell {

class Parser {
 public:
  Parser(std::string_view text, int fixed_line, Budget& budget, std::set<std::string>& variables)
      : text_(text), fixed_line_(fixed_line), budget_(budget), flag_variables_(variables) {}

  Command script();

 private:
  struct SyntaxError {
    int line;
    std::string message;
  };
  /// The characters that end an unquoted word.
  static constexpr std::string_view kWordEnds = " \t\n;|&()<>";

  int line() const { return fixed_line_ != 0 ? fixed_line_ : line_; }
  bool at_end() const { return at_ >= text_.size(); }
  char peek(std::size_t ahead = 0) const {
    return at_ + ahead < text_.size() ? text_[at_ + ahead] : '\0';
  }
  bool sees(std::string_view text) const { return text_.substr(at_).starts_with(text); }
  char next();
  bool take(std::string_view text);
  /// Skips spaces, backslash-newline continuations and a trailing comment.
  void skip_blanks();
  void skip_newlines();
  [[noreturn]] static void never_closed(int line, std::string_view what);
  [[noreturn]] void unexpected() const;

  // Parsing of shell words.
  bool sees_word() const;
  std::size_t placeholder_size() const;
  Word word();
  /// Parses word parts and appends them to `word`, stopping at any character in `ends`. Set
  /// `is_quoted` inside double quotes.
  void read_parts(Word& word, std::string_view ends, bool is_quoted);
  void read_escape(Word& word, std::string_view ends, bool is_quoted);
  void read_single_quotes(Word& word, bool has_escapes);
  void read_double_quotes(Word& word);
  void read_expansion(Word& word, bool is_quoted);
  void read_braces(WordPart& part);
  void read_backquotes(WordPart& part);
  bool sees_arithmetic() const;
  /// Reads an arithmetic expression up to `end`, which is consumed.
  Word expression(std::string_view end);
  std::optional<Assignment> assignment();
  Word here_document();

  // Parsing of shell commands.
  bool sees_keyword(std::string_view keyword) const;
  bool take_keyword(std::string_view keyword);
  void close(std::string_view keyword, const Command& command, std::string_view opening);
  bool sees_list_end() const;
  Command list();
  void read_statement(Command& list);
  Command pipeline();
  Command command();
  bool read_compound(Command& command);
  void read_if(Command& command);
  void read_for(Command& command);
  void read_loop_body(Command& command);
  void read_case(Command& command);
  void read_test(Command& command);
  void read_function(Command& command, std::string_view name);
  void read_simple(Command& command);
  bool read_redirection(Command& command);

  std::string_view text_;
  std::size_t at_ = 0;
  int line_ = 1, fixed_line_;
  /// If here-documents follow the current line, the offset in `text_` at which parsing resumes
  /// after them. Otherwise 0.
  std::size_t after_documents_ = 0;
  Budget& budget_;
  std::set<std::string>& flag_variables_;
};

}  // namespace stepcast::shell
