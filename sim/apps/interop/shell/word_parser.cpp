#include <algorithm>
#include <cstdlib>
#include <utility>

#include "sim/apps/interop/shell/interpreter.h"
#include "sim/apps/interop/shell/parser.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

/// Returns the items of the brace expansion {inside}: an empty list if bash does not expand it, and
/// nullopt if the form is not modeled.
std::optional<std::vector<std::string>> brace_items(const std::string& inside, Budget& budget) {
  std::vector<std::string> items;
  if (inside.find(',') != std::string::npos) {
    items.emplace_back();
    for (const char letter : inside)
      if (letter == ',')
        items.emplace_back();
      else
        items.back() += letter;
    return items;
  }
  const std::size_t dots = inside.find("..");
  if (dots == std::string::npos) return items;
  const auto first = number_of<int>(inside.substr(0, dots));
  const std::size_t more = inside.find("..", dots + 2);
  const auto last = number_of<int>(inside.substr(dots + 2, more - dots - 2));
  const auto step = more == std::string::npos ? 1 : number_of<int>(inside.substr(more + 2));
  // Ranges with leading zeros, which bash pads, are not modeled.
  if (!first || !last || step.value_or(0) < 1 ||
      inside.substr(0, more) != std::to_string(*first) + ".." + std::to_string(*last))
    return std::nullopt;
  for (std::int64_t done = 0; done <= std::abs(std::int64_t{*last} - *first); done += *step) {
    budget.spend(Budget::kEntry);
    items.push_back(std::to_string(*first < *last ? *first + done : *first - done));
  }
  return items;
}

bool is_bare_text(const WordPart& part) {
  return part.kind == WordPart::Kind::kText && !part.is_quoted;
}

/// Marks the shell word `word` as expanding to an unknown value, by prepending a WordPart of kind
/// kUnsupported. The word's original text is kept, so that any flags in it can still be detected.
std::vector<Word> unmodeled(const Word& word) {
  Word result = word;
  result.parts.insert(result.parts.begin(),
                      {.kind = WordPart::Kind::kUnsupported, .written = "{...}"});
  return {result};
}

bool is_among(char letter, std::string_view letters) {
  return letters.find(letter) != std::string_view::npos;
}

void add_text(Word& word, std::string_view text, bool is_quoted) {
  if (word.parts.empty() || word.parts.back().kind != WordPart::Kind::kText ||
      word.parts.back().is_quoted != is_quoted)
    word.parts.push_back({.is_quoted = is_quoted});
  word.parts.back().text += text;
}

/// Shortens `text` for an error message, and appends "..." if anything was removed. The text is cut
/// after 60 characters, at the first newline, or at the first placeholder for an unknown value
/// (kMarkerBegin).
std::string shortened(std::string_view text) {
  const std::size_t size = std::min(text.substr(0, 60).find_first_of("\n\x01"), std::size_t{60});
  return std::string(text.substr(0, size)) + (size < text.size() ? "..." : "");
}

}  // namespace

std::vector<Word> expand_braces(const Word& word, Budget& budget) {
  const Budget::Level level(budget);
  for (std::size_t i = 0; i < word.parts.size(); ++i) {
    const std::string& text = word.parts[i].text;
    const std::size_t open = is_bare_text(word.parts[i]) ? text.find('{') : std::string_view::npos;
    if (open == std::string_view::npos) continue;
    const std::size_t close = text.find_first_of("{}", open + 1);
    const bool is_simple = close != std::string_view::npos && text[close] == '}';
    const auto items = is_simple ? brace_items(text.substr(open + 1, close - open - 1), budget)
                                 : std::vector<std::string>();
    if (!items) return unmodeled(word);
    if (items->empty()) {
      // Nested braces and braces around expansions, as in {a,$b}, are not modeled. Treat the word
      // as unknown if it has a comma or "..", since bash may then expand it.
      const bool has_list = std::ranges::any_of(word.parts, [](const WordPart& part) {
        return is_bare_text(part) && (part.text.find(',') != std::string::npos ||
                                      part.text.find("..") != std::string::npos);
      });
      return has_list ? unmodeled(word) : std::vector<Word>();
    }
    std::vector<Word> words;
    for (const std::string& item : *items) {
      for (const WordPart& part : word.parts) budget.spend(sizeof(WordPart) + part.text.size());
      Word one = word;
      one.parts[i].text = text.substr(0, open) + item + text.substr(close + 1);
      std::vector<Word> more = expand_braces(one, budget);
      if (more.empty()) more.push_back(std::move(one));
      std::ranges::move(more, std::back_inserter(words));
    }
    return words;
  }
  return {};
}

char Parser::next() {
  const char letter = text_[at_++];
  if (letter != '\n') return letter;
  ++line_;
  if (text_.substr(0, at_).ends_with("\\\n")) return letter;
  for (const std::size_t end = std::exchange(after_documents_, 0); at_ < end; ++at_)
    if (text_[at_] == '\n') ++line_;
  return letter;
}

bool Parser::take(std::string_view text) {
  if (!sees(text)) return false;
  for (std::size_t i = 0; i < text.size(); ++i) next();
  return true;
}

void Parser::skip_blanks() {
  while (take(" ") || take("\t") || take("\\\n")) continue;
  if (peek() == '#') at_ = std::min(text_.find('\n', at_), text_.size());
}

void Parser::skip_newlines() {
  do skip_blanks();
  while (take("\n"));
}

void Parser::never_closed(int line, std::string_view what) {
  throw SyntaxError{line, "this " + std::string(what) + " is never closed"};
}

void Parser::unexpected() const {
  const std::string rest = shortened(text_.substr(at_, text_.find('\n', at_) - at_));
  throw SyntaxError{line(), "shell syntax that is invalid or not supported, at " +
                                (rest.empty() ? "the end of the line" : '"' + rest + '"')};
}

/// Returns the length of a placeholder such as <Specify path> at the current position, or 0.
/// Example scripts have these, and they would otherwise parse as two redirections.
std::size_t Parser::placeholder_size() const {
  if (peek() != '<' || !is_name_letter(peek(1))) return 0;
  const std::string_view rest = text_.substr(at_, 200);
  const std::size_t end = rest.find_first_of(">\n;|&$<", 1);
  if (end == std::string_view::npos || rest[end] != '>' || rest[end - 1] == ' ') return 0;
  return rest.substr(end - 2, 2) == " 2" ? 0 : end + 1;
}

bool Parser::sees_word() const {
  return !at_end() &&
         (!is_among(peek(), kWordEnds) || sees("<(") || sees(">(") || placeholder_size() > 0);
}

Word Parser::word() {
  Word result{.line = line()};
  while (sees_word()) {
    const std::size_t begin = at_;
    if (const std::size_t size = placeholder_size(); size > 0) {
      at_ += size;
    } else if (take("<(") || take(">(")) {
      list();
      if (!take(")")) never_closed(result.line, "(");
    } else {
      read_parts(result, kWordEnds, /*is_quoted=*/false);
      continue;
    }
    result.parts.push_back({.kind = WordPart::Kind::kUnsupported,
                            .is_quoted = true,
                            .written = shortened(text_.substr(begin, at_ - begin))});
  }
  return result;
}

void Parser::read_parts(Word& word, std::string_view ends, bool is_quoted) {
  budget_.line = line();
  const Budget::Level level(budget_);
  while (!at_end() && !is_among(peek(), ends)) {
    const std::size_t parts = word.parts.size();
    if (peek() == '\\')
      read_escape(word, ends, is_quoted);
    else if (!is_quoted && (sees("'") || sees("$'")))
      read_single_quotes(word, take("$"));
    else if ((peek() == '"' && !ends.empty()) || (!is_quoted && sees("$\"")))
      read_double_quotes(word);
    else if (peek() == '$' || peek() == '`')
      read_expansion(word, is_quoted);
    else
      add_text(word, std::string(1, next()), is_quoted);
    budget_.spend(1 + (word.parts.size() - parts) * sizeof(WordPart));
  }
}

void Parser::read_escape(Word& word, std::string_view ends, bool is_quoted) {
  next();
  if (take("\n")) return;
  // In a here-document, a backslash does not escape a double quote. Only a here-document has no
  // terminating characters (`ends`).
  const bool escapes = !at_end() && (!is_quoted || is_among(peek(), "$`\\") ||
                                     is_among(peek(), ends) || (peek() == '"' && !ends.empty()));
  add_text(word, std::string(1, escapes ? next() : '\\'), /*is_quoted=*/true);
}

void Parser::read_single_quotes(Word& word, bool has_escapes) {
  const int first_line = line();
  next();
  add_text(word, "", /*is_quoted=*/true);
  while (!take("'")) {
    if (at_end()) never_closed(first_line, "quote");
    char letter = next();
    if (has_escapes && letter == '\\' && !at_end()) {
      const std::size_t index = std::string_view("nt\\'\"").find(next());
      if (index == std::string_view::npos) {
        budget_.spend(2 * sizeof(WordPart));
        word.parts.push_back(
            {.kind = WordPart::Kind::kUnsupported, .is_quoted = true, .written = "$'...'"});
        continue;
      }
      letter = "\n\t\\'\""[index];
    }
    add_text(word, std::string(1, letter), /*is_quoted=*/true);
  }
}

void Parser::read_double_quotes(Word& word) {
  const int first_line = line();
  take("$");
  next();
  if (peek() == '"') add_text(word, "", /*is_quoted=*/true);
  read_parts(word, "\"", /*is_quoted=*/true);
  if (!take("\"")) never_closed(first_line, "quote");
}

void Parser::read_expansion(Word& word, bool is_quoted) {
  const std::size_t begin = at_;
  const int first_line = line();
  WordPart part{.kind = WordPart::Kind::kParameter, .is_quoted = is_quoted};
  if (next() == '`') {
    read_backquotes(part);
  } else if (sees_arithmetic() || peek() == '[') {
    part.kind = WordPart::Kind::kArithmetic;
    part.operands.push_back(
        std::make_shared<Word>(expression(take("((") || !take("[") ? "))" : "]")));
  } else if (take("(")) {
    part.kind = WordPart::Kind::kSubstitution;
    part.body = std::make_shared<Command>(list());
    if (!take(")")) never_closed(first_line, "$(");
  } else if (take("{")) {
    read_braces(part);
    if (!take("}")) never_closed(first_line, "${");
  } else if (is_among(peek(), "0123456789@*#?$!-")) {
    part.text = next();
  } else {
    while (is_name_letter(peek())) part.text += next();
    if (part.text.empty()) return add_text(word, "$", is_quoted);
  }
  part.written = shortened(text_.substr(begin, at_ - begin));
  word.parts.push_back(std::move(part));
}

void Parser::read_braces(WordPart& part) {
  if (is_among(peek(), "#!") && (is_name_letter(peek(1)) || is_among(peek(1), "@*")))
    part.prefix = next();
  while (is_name_letter(peek())) part.text += next();
  if (part.text.empty() && is_among(peek(), "@*#?$!-")) part.text = next();
  if (take("[")) part.index = std::make_shared<Word>(expression("]"));
  if (peek() != '}') {
    for (const std::string_view operation : {":-", ":=", ":+", ":?", "-", "=", "+", "?", "##", "#",
                                             "%%", "%", "//", "/", "^^", ",,", ":"})
      if (part.operation.empty() && take(operation)) part.operation = operation;
    if (part.operation.empty()) part.kind = WordPart::Kind::kUnsupported;
    // In "${x#pattern}" and the like, the outer double quotes do not quote the pattern, so its
    // wildcards stay active.
    const bool is_quoted = part.is_quoted && !is_among(part.operation[0], "#%/");
    const std::string separator =
        part.operation == ":" || part.operation[0] == '/' ? part.operation.substr(0, 1) : "";
    const auto read_operand = [&](const std::string& ends) {
      Word operand;
      read_parts(operand, ends, is_quoted);
      part.operands.push_back(std::make_shared<Word>(std::move(operand)));
    };
    read_operand("}" + separator);
    if (!separator.empty() && take(separator)) read_operand("}");
  }
  if (part.text.empty()) part.kind = WordPart::Kind::kUnsupported;
}

void Parser::read_backquotes(WordPart& part) {
  const int first_line = line();
  std::string inside;
  while (!take("`")) {
    if (at_end()) never_closed(first_line, "`");
    if (peek() == '\\' && (is_among(peek(1), "$`\\") || (part.is_quoted && peek(1) == '"'))) next();
    inside += next();
  }
  part.kind = WordPart::Kind::kSubstitution;
  part.body =
      std::make_shared<Command>(Parser(inside, first_line, budget_, flag_variables_).script());
}

/// Returns whether an arithmetic expression such as ((1 + 2)) starts here, as opposed to nested
/// subshells such as ((a) | b).
bool Parser::sees_arithmetic() const {
  if (!sees("((")) return false;
  std::size_t ahead = 2;
  for (int open = 1; open > 0 && at_ + ahead < text_.size(); ++ahead)
    open += peek(ahead) == '(' ? 1 : peek(ahead) == ')' ? -1 : 0;
  budget_.spend(ahead);
  return peek(ahead) == ')';
}

Word Parser::expression(std::string_view end) {
  Word result{.line = line()};
  for (int open = 0;;) {
    read_parts(result, "()[];'", /*is_quoted=*/true);
    if (at_end()) never_closed(result.line, "bracket");
    if (open == 0 && take(end)) return result;
    open += is_among(peek(), "([") ? 1 : is_among(peek(), ")]") ? -1 : 0;
    if (peek() == '\'')
      read_single_quotes(result, /*has_escapes=*/false);
    else
      add_text(result, std::string(1, next()), /*is_quoted=*/true);
  }
}

std::optional<Assignment> Parser::assignment() {
  const std::size_t begin = at_;
  std::size_t size = 0;
  while (is_name_letter(peek(size))) ++size;
  Assignment result{.name = std::string(text_.substr(at_, size))};
  const bool has_index = peek(size) == '[';
  if (has_index) {
    const std::string_view rest = text_.substr(at_, 200);
    size = std::min(rest.find("]="), rest.find("]+="));
    if (size == std::string_view::npos || rest.find('\n') < size) return std::nullopt;
    ++size;
  }
  if (!is_name(result.name) || (peek(size) != '=' && (peek(size) != '+' || peek(size + 1) != '=')))
    return std::nullopt;
  at_ += result.name.size();
  if (has_index && take("[")) result.index.push_back(expression("]"));
  result.appends = take("+");
  if (!take("=")) unexpected();
  const int first_line = line();
  result.is_array = take("(");
  if (result.is_array) {
    for (skip_newlines(); !take(")"); skip_newlines()) {
      if (at_end()) never_closed(first_line, "(");
      if (!sees_word()) unexpected();
      result.values.push_back(word());
    }
  } else {
    result.values.push_back(word());
  }
  if (text_.substr(begin, at_ - begin).find("--") != std::string_view::npos)
    flag_variables_.insert(result.name);
  return result;
}

/// Reads the delimiter after <<, and the document from the lines that follow the current one.
Word Parser::here_document() {
  const bool strips_tabs = take("-");
  skip_blanks();
  const Word delimiter = word();
  std::string last, body;
  for (const WordPart& part : delimiter.parts) last += part.text;
  std::size_t line_end = text_.find('\n', at_);
  while (line_end < text_.size() && text_[line_end - 1] == '\\')
    line_end = text_.find('\n', line_end + 1);
  std::size_t at =
      after_documents_ != 0 ? after_documents_ : std::min(line_end, text_.size() - 1) + 1;
  while (at < text_.size()) {
    std::string_view row = text_.substr(at, text_.find('\n', at) - at);
    at += row.size() + 1;
    while (strips_tabs && row.starts_with('\t')) row.remove_prefix(1);
    if (row == last) break;
    body.append(row) += '\n';
  }
  after_documents_ = std::min(at, text_.size());
  budget_.spend(after_documents_ - at_);
  Word document{.line = delimiter.line};
  if (delimiter.literal().empty())
    add_text(document, body, /*is_quoted=*/true);
  else
    Parser(body, delimiter.line, budget_, flag_variables_).read_parts(document, "", true);
  return document;
}

}  // namespace stepcast::shell
