#include <fnmatch.h>

#include <algorithm>
#include <cctype>
#include <utility>

#include "sim/apps/interop/shell/arithmetic.h"
#include "sim/apps/interop/shell/interpreter.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

Variable string_value(std::string text) { return {.values = {{.text = std::move(text)}}}; }

bool has_spread(const Fields& fields) { return std::ranges::any_of(fields, &Field::is_spread); }

/// Returns whether `part` expands all elements with the selector `which`, either "@" or "*", as in
/// $@ or ${x[@]}.
bool selects(const WordPart& part, std::string_view which) {
  return part.text == which ||
         (part.index && part.index->parts.size() == 1 && part.index->parts[0].text == which &&
          part.index->parts[0].kind == WordPart::Kind::kText);
}

std::string flattened(const Pieces& pieces) {
  std::string text;
  for (const Piece& piece : pieces) text += piece.text;
  return text;
}

/// Returns the glob `pattern` with its backslash escapes removed, or nullopt if it contains a
/// wildcard.
std::optional<std::string> literal_of(const std::string& pattern) {
  std::string text;
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    if (std::string_view("*?[").find(pattern[i]) != std::string_view::npos) return std::nullopt;
    if (pattern[i] == '\\' && i + 1 < pattern.size()) ++i;
    text += pattern[i];
  }
  return text;
}

/// Implements ${x#p}, ${x##p}, ${x%p} and ${x%%p}.
std::string trimmed(const std::string& text, const std::string& pattern, std::string_view how) {
  for (std::size_t i = 0; i <= text.size(); ++i) {
    const std::size_t size = how.size() == 1 ? i : text.size() - i;
    const std::size_t cut = how[0] == '#' ? size : text.size() - size;
    if (matches_pattern(how[0] == '#' ? text.substr(0, cut) : text.substr(cut), pattern))
      return how[0] == '#' ? text.substr(cut) : text.substr(0, cut);
  }
  return text;
}

/// Returns the range [begin, end) that ${x:offset:length} selects from `size` items. `numbers`
/// holds the offset and optionally the length. Returns nullopt if either is not a number or if bash
/// would report an error.
std::optional<std::pair<std::int64_t, std::int64_t>> slice(const std::vector<std::string>& numbers,
                                                           std::int64_t size) {
  const auto offset = number_of<int>(numbers[0]);
  const auto length = numbers.size() > 1 ? number_of<int>(numbers[1]) : static_cast<int>(size);
  if (!offset || !length) return std::nullopt;
  const std::int64_t begin = *offset < 0 ? size + *offset : *offset;
  if (begin < 0 || begin > size) return std::pair(0, 0);
  const std::int64_t end = *length < 0 ? size + *length : std::min(size, begin + *length);
  if (end < begin) return std::nullopt;
  return std::pair(begin, end);
}

/// Returns whether `word`, which has an unquoted *, ? or [, presumably matches names of files. That
/// excludes expressions such as [0]*3+[1]*58 and n=a*b/2, and code with quotes for `eval`.
bool names_files(const std::string& word) {
  if (word.find_first_of("'\"") != std::string::npos) return false;
  if (word.find('=') < word.find('/') && word.find("*.") == std::string::npos) return false;
  if (word.find_first_of("*?") == std::string::npos) return matches_pattern(word, "*/*[[]*]*");
  return word.find_first_of("/.") != std::string::npos || word == "*" ||
         matches_pattern(word, "*[a-z]*[*]");
}

}  // namespace

bool matches_pattern(const std::string& text, const std::string& pattern) {
  return ::fnmatch(pattern.c_str(), text.c_str(), 0) == 0;
}

std::string Interpreter::unsupported(const std::string& written, std::string_view inputs) {
  return environment_.unknown(written, inputs,
                              "stepcast cannot evaluate " + written + " in " + environment_.here());
}

std::string Interpreter::arithmetic(const std::string& expression, const std::string& written) {
  const ArithmeticVariables variables{
      .get =
          [&](const std::string& name, std::int64_t index, std::string_view key) {
            const Variable* const found = environment_.find(name);
            const bool is_map = found != nullptr && found->is_map;
            const Fields values =
                element(name, is_map ? std::string(key) : std::to_string(index)).values;
            return values.empty() && is_map ? unsupported(written) : joined(values);
          },
      .set =
          [&](const std::string& name, std::optional<std::int64_t> value) {
            if (!is_known(name))
              environment_.forget_variables(environment_.here() + " may set it");
            else if (!value && state().variables[name].is_array)
              assign_element(name, unsupported(written), "");
            else
              assign_text(name, value ? std::to_string(*value) : unsupported(written));
          }};
  const ArithmeticResult result = evaluate_arithmetic(expression, variables, budget_);
  return result.value ? std::to_string(*result.value)
                      : unsupported(written, result.unknown_operand);
}

Variable Interpreter::element(const std::string& name, const std::string& subscript) {
  Variable array = environment_.get(name);
  const std::string written = "${" + name + "[...]}";
  if (array.is_map) {
    if (!is_known(subscript + joined(array.values)))
      return string_value(unsupported(written, subscript + joined(array.values)));
    return environment_.get(name + "[" + subscript + "]");
  }
  const std::string number = subscript == "0" ? subscript : arithmetic(subscript, written);
  auto index = number_of<std::int64_t>(number);
  if (index == 0 && !array.is_array) return array;
  if (!index || has_spread(array.values))
    return string_value(unsupported(written, number + " " + joined(array.values)));
  if (*index < 0) *index += std::ssize(array.values);
  if (*index < 0 || *index >= std::ssize(array.values)) return {};
  return string_value(array.values[*index].text);
}

/// Returns the value of the shell parameter in `part`, without applying an operator such as :- or
/// %. The result has no values if the parameter is unset.
Variable Interpreter::parameter(const WordPart& part) {
  std::string name = part.text;
  const bool is_list = selects(part, "@") || selects(part, "*");
  if (part.prefix == '!' && part.index && !is_list) return string_value(unsupported(part.written));
  if (part.prefix == '!' && !part.index) name = environment_.text(name);
  if (name == "?")
    return string_value(state().status == kSomeFailure ? unsupported("$?") : state().status);
  if (is_one_of(name, {"#", "@", "*"})) {
    Variable all = environment_.get(kArguments);
    if (state().variables.contains(kShifted)) {
      for (const auto& entry : environment_.caller.given)
        if (!is_name(entry.first)) environment_.given_and_read.insert(entry.first);
      if (environment_.caller.required.contains(kArgumentCount))
        all.values.push_back(
            {.text = environment_.unknown("$@", "", "the script needs arguments (--set 1=VALUE)"),
             .is_spread = true});
      else
        environment_.assumed_unset.insert(kArgumentCount);
      if (name == "#") environment_.last_tested = kArgumentCount;
    }
    if (name != "#") return all;
    return string_value(has_spread(all.values) ? unsupported("$#", joined(all.values))
                                               : std::to_string(all.values.size()));
  }
  if (const auto number = number_of<std::size_t>(name)) {
    std::string text = environment_.text(name);
    if (text.empty() && *number > environment_.get(kArguments).values.size()) return {};
    return string_value(std::move(text));
  }
  if (!is_name(name)) return string_value(unsupported(part.written, name));
  if (!is_list) return element(name, !part.index ? "0" : text_of(*part.index));
  Variable all = environment_.get(name);
  // --set gives an array as one string, so split it into elements at whitespace.
  if (!all.is_array && environment_.caller.given.contains(name))
    for (std::string& word : split_at(joined(std::exchange(all.values, {})), kBlanks))
      all.values.push_back({.text = std::move(word)});
  if (all.is_map || (part.prefix == '!' && has_spread(all.values)))
    return {.values = {{.text = unsupported(part.written, joined(all.values)), .is_spread = true}}};
  if (part.prefix == '!')
    for (std::size_t i = 0; i < all.values.size(); ++i) all.values[i] = {.text = std::to_string(i)};
  return all;
}

Pieces Interpreter::as_pieces(const WordPart& part, const Variable& value) {
  const Piece::Kind kind = part.is_quoted ? Piece::Kind::kQuoted : Piece::Kind::kExpanded;
  const bool separates = selects(part, "@") || (selects(part, "*") && !part.is_quoted);
  std::string glue = " ";
  if (const Variable* const ifs = environment_.find("IFS"); ifs != nullptr && !ifs->values.empty())
    glue = is_known(ifs->values[0].text) ? ifs->values[0].text.substr(0, 1) : ifs->values[0].text;
  Pieces pieces;
  if (!separates) pieces.push_back({.kind = kind});
  for (const Field& field : value.values) {
    if (&field != value.values.data())
      pieces.push_back(
          separates ? Piece{.kind = Piece::Kind::kBreak, .text = selects(part, "*") ? glue : " "}
                    : Piece{.kind = kind, .text = glue});
    std::string text = field.text;
    // Relabel an unknown value with this variable's name, so that error messages name a variable
    // that the user can give with --set.
    const std::size_t last = text.rfind(kMarkerBegin);
    if (const Unknown* const unknown =
            environment_.unknowns.whole(last == std::string_view::npos ? "" : text.substr(last));
        unknown != nullptr && is_name(part.text) && (last == 0 || unknown->written.empty())) {
      Unknown renamed = *unknown;
      renamed.written = "$" + part.text;
      if (renamed.setting.empty()) renamed.setting = part.text;
      text = text.substr(0, last) + environment_.unknowns.marker(std::move(renamed), budget_);
    }
    pieces.push_back(
        {.kind = kind, .text = std::move(text), .is_spread = separates && field.is_spread});
  }
  return pieces;
}

/// Implements ${x:?y} and ${x?y}. Evaluation goes on without the value, which the user of a
/// template has yet to fill in, but the output and the status of a subshell become unknown.
Pieces Interpreter::demanded(const WordPart& part, const Variable& value) {
  const std::string text = joined(value.values);
  const bool is_missing = value.values.empty() || (text.empty() && part.operation == ":?");
  const Unknown* const unknown = environment_.unknowns.whole(text);
  if (is_missing || (unknown != nullptr && is_tested_))
    perhaps(part.written, [&] { run_jump({{.text = "exit"}, {.text = "1"}}); });
  else if (unknown != nullptr && condition_.empty())
    environment_.demanded.insert(unknown->variable);
  return as_pieces(part, is_missing ? string_value(unsupported(part.written)) : value);
}

/// Implements ${x:-y}, ${x:=y} and ${x:+y}, with and without the colon.
Pieces Interpreter::with_default(const WordPart& part, const Variable& value) {
  const char how = part.operation.back();
  if (how == '?') return demanded(part, value);
  const std::string text = joined(value.values);
  std::optional<bool> is_missing = value.values.empty();
  const Unknown* const unknown = environment_.unknowns.whole(text);
  if (part.operation[0] == ':' && !value.values.empty()) {
    is_missing = environment_.is_empty(text);
    if (!is_missing) is_missing = environment_.is_empty(environment_.assuming_unset(text));
  } else if (unknown != nullptr && !unknown->is_nonempty) {
    // In a form without a colon, such as ${x-y}, only an unset variable counts as missing; an empty
    // one does not. An assignment always sets a variable, even if it copies an unset one. So assume
    // that the variable is unset only if the script has not assigned it.
    if (unknown->variable.empty())
      is_missing.reset();
    else if (is_name(part.text) ? value.values[0].is_spread : state().variables.contains(kShifted))
      is_missing = environment_.assuming_unset(text).empty();
  }
  if (is_missing == (how == '+')) return as_pieces(part, how == '+' ? Variable{} : value);
  if (unknown != nullptr && part.operands[0]->parts.empty())
    environment_.last_tested = unknown->variable;
  Pieces pieces;
  const Action expand = [&] { pieces = pieces_of(*part.operands[0]); };
  is_missing ? expand() : perhaps(part.written, expand);
  for (Piece& piece : pieces)
    if (piece.kind == Piece::Kind::kLiteral) piece.kind = Piece::Kind::kExpanded;
  if (part.is_quoted) pieces.emplace_back();
  std::string result = flattened(pieces);
  if (!is_missing) result = environment_.either(result, how == '+' ? "" : text, text);
  if (how == '=') {
    const std::string name = part.prefix == '!' ? environment_.text(part.text) : part.text;
    if (is_name(name) && part.index)
      assign_element(name, text_of(*part.index), result);
    else if (is_name(name))
      assign_text(name, result);
  }
  return is_missing && how != '=' ? pieces : as_pieces(part, string_value(result));
}

/// Applies an operation such as ${x%y} or ${x/y/z} to one string.
std::string Interpreter::edited(const WordPart& part, const std::string& text) {
  const std::string& how = part.operation;
  const std::string pattern = pattern_of(*part.operands[0]);
  const std::string replacement = part.operands.size() > 1 ? text_of(*part.operands[1]) : "";
  if (!is_known(text + pattern)) return unsupported(part.written, text + " " + pattern);
  std::string result;
  if ((how == "^^" || how == ",,") && pattern.empty()) {
    for (const unsigned char letter : text)
      result += static_cast<char>(how == "^^" ? std::toupper(letter) : std::tolower(letter));
    return result;
  }
  if (how[0] == '#' || how[0] == '%') {
    budget_.spend(text.size() * text.size() * (1 + pattern.size()) / 64);
    return trimmed(text, pattern, how);
  }
  const std::optional<std::string> literal = literal_of(pattern);
  if (how[0] != '/' || !literal || literal->empty() || pattern[0] == '#' || pattern[0] == '%' ||
      replacement.find('&') != std::string::npos)
    return unsupported(part.written, text + " " + replacement);
  budget_.spend(text.size() * literal->size() / 16);
  std::size_t begin = 0;
  for (std::size_t at = text.find(*literal);
       at != std::string_view::npos && (begin == 0 || how == "//");
       at = text.find(*literal, begin)) {
    result += text.substr(begin, at - begin) + replacement;
    budget_.check_size(result.size());
    begin = at + literal->size();
  }
  return result + text.substr(begin);
}

Pieces Interpreter::parameter_pieces(const WordPart& part) {
  Variable value = parameter(part);
  if (part.operation.find_first_of("-=+?") != std::string::npos) return with_default(part, value);
  const bool is_list = selects(part, "@") || selects(part, "*");
  if (value.values.empty() && !is_list && environment_.text(kNounset) == "on")
    perhaps(part.written + " after set -u", [&] { run_jump({{.text = "exit"}, {.text = "1"}}); });
  const std::string text = joined(value.values);
  const auto unknown = [&](const std::string& inputs) {
    return Variable{.values = {{.text = unsupported(part.written, inputs), .is_spread = is_list}}};
  };
  if (part.prefix == '#') {
    const bool is_countable = is_list ? !has_spread(value.values) : is_known(text);
    const std::size_t count = is_list ? value.values.size() : text.size();
    return {{.text = is_countable ? std::to_string(count) : unsupported(part.written, text)}};
  }
  if (part.operation == ":") {
    std::vector<std::string> numbers;
    for (const auto& word : part.operands)
      numbers.push_back(arithmetic(text_of(*word), part.written));
    if (is_list && !is_name(part.text))
      value.values.insert(value.values.begin(), {.text = environment_.text("0")});
    const auto range = slice(numbers, is_list ? std::ssize(value.values) : std::ssize(text));
    if (!range || (is_list ? has_spread(value.values) : !is_known(text)))
      value = unknown(text + " " + numbers.front() + numbers.back());
    else if (is_list)
      value.values = {value.values.begin() + range->first, value.values.begin() + range->second};
    else
      value = string_value(text.substr(range->first, range->second - range->first));
  } else if (!part.operation.empty()) {
    for (Field& field : value.values) field.text = edited(part, field.text);
  }
  return as_pieces(part, value);
}

Pieces Interpreter::pieces_of(const Word& word) {
  const Budget::Level level(budget_);
  Pieces pieces;
  std::size_t size = 0;
  for (const WordPart& part : word.parts) {
    Pieces more = {{.kind = part.is_quoted ? Piece::Kind::kQuoted : Piece::Kind::kExpanded}};
    std::string& text = more[0].text;
    if (part.kind == WordPart::Kind::kText) {
      text = part.text;
      if (!part.is_quoted) more[0].kind = Piece::Kind::kLiteral;
    } else if (part.kind == WordPart::Kind::kParameter) {
      more = parameter_pieces(part);
    } else if (part.kind == WordPart::Kind::kArithmetic) {
      text = arithmetic(text_of(*part.operands[0]), part.written);
    } else if (part.kind == WordPart::Kind::kSubstitution) {
      const int line = budget_.line;
      const Action body = [&] {
        if (environment_.text(kInheritErrexit) != "on") environment_.store(kErrexit, "");
        run(*part.body);
      };
      text = captured([&] { run_subshell(body); });
      text.erase(text.find_last_not_of('\n') + 1);
      budget_.line = line;
    } else if (part.written.starts_with('<') && part.written.ends_with('>')) {
      text = environment_.unknown(part.written, "", environment_.here() + " has a placeholder");
    } else {
      text = unsupported(part.written);
    }
    for (Piece& piece : more) {
      budget_.check_size(size += piece.text.size());
      budget_.spend(sizeof(Piece) + piece.text.size());
      pieces.push_back(std::move(piece));
    }
  }
  return pieces;
}

std::string Interpreter::text_of(const Word& word) { return flattened(pieces_of(word)); }

std::string Interpreter::pattern_of(const Word& word) {
  std::string pattern;
  for (const Piece& piece : pieces_of(word))
    for (const char letter : piece.text) {
      if (piece.kind == Piece::Kind::kQuoted && std::ispunct(static_cast<unsigned char>(letter)))
        pattern += '\\';
      pattern += letter;
    }
  // Extended patterns such as @(a|b) are not modeled.
  return matches_pattern(pattern, "*[?*+@!](*") ? unsupported("the pattern", pattern) : pattern;
}

void Interpreter::split(const Pieces& pieces, int line, Fields& fields) {
  const Variable* const ifs = environment_.find("IFS");
  const std::string separators =
      ifs == nullptr || ifs->values.empty() ? std::string(kBlanks) : ifs->values[0].text;
  std::optional<Field> current;
  bool is_glob = false;
  const auto finish = [&] {
    if (!current) return;
    if (is_glob && names_files(current->text))
      *current = {
          .text = environment_.unknown(environment_.unknowns.shown(current->text), "",
                                       "it matches the names of files in " + environment_.here()),
          .line = line,
          .is_spread = true};
    budget_.spend(Budget::kEntry);
    fields.push_back(*std::exchange(current, std::nullopt));
    is_glob = false;
  };
  const auto open = [&]() -> Field& {
    return current ? *current : current.emplace(Field{.line = line});
  };
  for (const Piece& piece : pieces) {
    if (piece.kind == Piece::Kind::kBreak) {
      finish();
    } else if (piece.kind == Piece::Kind::kQuoted) {
      open().text += piece.text;
      open().is_spread |= piece.is_spread;
    } else if (piece.kind == Piece::Kind::kExpanded && !is_known(separators)) {
      open().text += unsupported("$IFS", separators + " " + piece.text);
      open().is_spread = true;
    } else {
      bool follows_blank = false, is_in_marker = false;
      for (const char letter : piece.text) {
        is_in_marker = letter == kMarkerBegin || (is_in_marker && letter != kMarkerEnd);
        const bool is_blank = kBlanks.find(letter) != std::string_view::npos;
        if (piece.kind == Piece::Kind::kExpanded && !is_in_marker &&
            separators.find(letter) != std::string::npos) {
          // A non-whitespace IFS character ends a field even if the field is empty.
          if (!is_blank && !follows_blank) open();
          follows_blank = is_blank && (current || follows_blank);
          finish();
          continue;
        }
        follows_blank = false;
        open().text += letter;
        open().is_spread |= is_in_marker;
        is_glob |= letter == '*' || letter == '?' || letter == '[';
      }
    }
  }
  finish();
}

Fields Interpreter::fields_of(const std::vector<Word>& words) {
  Fields fields;
  for (const Word& word : words) {
    if (word.line != 0) budget_.line = word.line;
    const std::vector<Word> alternatives = expand_braces(word, budget_);
    if (alternatives.empty()) split(pieces_of(word), word.line, fields);
    for (const Word& alternative : alternatives) split(pieces_of(alternative), word.line, fields);
  }
  return fields;
}

}  // namespace stepcast::shell
