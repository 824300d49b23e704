#include "sim/apps/interop/importers/trainer_runs/python_source.h"

#include <algorithm>

#include "sim/apps/interop/shell/values.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// Returns the position after the string that begins at `begin` with the quotation marks `quotes`.
std::size_t end_of_python_string(std::string_view text, std::size_t begin,
                                 std::string_view quotes) {
  for (std::size_t at = begin + quotes.size(); at < text.size(); at += text[at] == '\\' ? 2 : 1)
    if (text.substr(at).starts_with(quotes)) return at + quotes.size();
  return text.size();
}

int nesting_change(char letter) {
  if (letter == '(' || letter == '[' || letter == '{') return 1;
  return letter == ')' || letter == ']' || letter == '}' ? -1 : 0;
}

/// Splits `code` into statements, joining the lines of a statement that continues inside brackets.
/// Removes all spaces except indentation and spaces in string literals.
std::vector<std::string> python_statements(std::string_view code) {
  std::vector<std::string> statements(1);
  int depth = 0;
  bool is_indentation = true;
  for (std::size_t at = 0; at < code.size(); ++at) {
    const char letter = code[at];
    is_indentation &= letter == ' ';
    if (letter == '"' || letter == '\'') {
      const std::size_t end = end_of_python_string(code, at, code.substr(at, 1));
      statements.back() += code.substr(at, end - at);
      at = end - 1;
    } else if (letter == '\n' && depth == 0) {
      statements.emplace_back();
      is_indentation = true;
    } else if (is_indentation || (letter != ' ' && letter != '\n')) {
      statements.back() += letter;
      depth = std::max(depth + nesting_change(letter), 0);
    }
  }
  return statements;
}

/// Returns false if the literal before `at` only begins an expression, such as `"a" if x else "b"`.
bool ends_python_value(std::string_view text, std::size_t at) {
  return at >= text.size() || text[at] == ',' || text[at] == ')';
}

/// Parses the Python literal at the start of `text`. Returns one value for a scalar, the elements
/// for a list of strings, and an empty vector for any other expression.
std::vector<std::string> python_literal(std::string_view text) {
  if (text.starts_with("[\"") || text.starts_with("['")) {
    const std::size_t end = std::min(text.find(']'), text.size());
    if (!ends_python_value(text, end + 1)) return {};
    return split_at(text.substr(0, end), "[,\"'");
  }
  if (text.starts_with('"') || text.starts_with('\'')) {
    const std::size_t end = end_of_python_string(text, 0, text.substr(0, 1));
    if (!ends_python_value(text, end)) return {};
    return split_at(text.substr(0, end), "\"'");
  }
  std::string word(text.substr(0, text.find_first_of(",)")));
  std::erase(word, '_');  // Python allows 32_768.
  if (is_one_of(word, {"True", "False"})) return {word == "True" ? "true" : "false"};
  if (number_of<double>(word)) return {word};
  if (is_listed(word, "torch.bfloat16 torch.float16 torch.float32"))
    return {word.substr(word.find('.') + 1)};
  return {};
}

/// Returns the default value that `call` specifies. `call` is the source text of a call to
/// dataclasses' field() or argparse's add_argument().
std::vector<std::string> default_in_call(std::string_view call) {
  for (const std::string_view label : {"default=", "default_factory=lambda:"})
    for (const char before : {'(', ','})
      if (const std::size_t at = call.find(before + std::string(label));
          at != std::string_view::npos)
        return python_literal(call.substr(at + 1 + label.size()));
  if (call.find("store_true") != std::string_view::npos) return {"false"};
  return {};
}

/// Returns the default of the destination of `option`, which `call` declares with store_false.
Flag negating_option(Flag option, std::string_view call) {
  constexpr std::string_view kDestination = ",dest=";
  option.written_as = option.name;
  if (option.values.empty()) option.values = {"true"};
  if (const std::size_t at = call.find(kDestination); at != std::string_view::npos)
    if (const auto name = python_literal(call.substr(at + kDestination.size())); !name.empty())
      option.name = name.front();
  return option;
}

}  // namespace

std::string python_code(std::string_view source) {
  std::string code;
  for (std::size_t at = 0, end = 0; at < source.size(); at = end) {
    const std::string_view three = source.substr(at, 3);
    end = at + 1;
    if (source[at] == '#') {
      end = std::min(source.find('\n', at), source.size());
    } else if (three == R"(""")" || three == "'''") {
      end = end_of_python_string(source, at, three);
    } else {
      if (source[at] == '"' || source[at] == '\'')
        end = end_of_python_string(source, at, source.substr(at, 1));
      code += source[at] == '\t' ? "    " : source.substr(at, end - at);
    }
  }
  return code;
}

std::vector<Flag> argument_defaults(std::string_view code) {
  constexpr std::string_view kOption = ".add_argument(";
  std::vector<Flag> defaults;
  bool is_in_class = false;
  for (const std::string& statement : python_statements(code)) {
    const std::size_t indentation = statement.find_first_not_of(' ');
    if (indentation == std::string::npos) continue;
    const std::string_view text = std::string_view(statement).substr(indentation);
    if (indentation == 0) is_in_class = text.starts_with("class");
    const std::size_t colon = text.find(':'), equals = text.find('='), option = text.find(kOption);
    Flag flag;
    if (option != std::string_view::npos) {
      // A short name such as "-b" may precede the long one.
      const std::size_t dashes = std::min(text.find("--", option), text.size());
      const std::vector<std::string> name = python_literal(text.substr(dashes - 1));
      if (name.empty() || !name.front().starts_with("--")) continue;
      flag = {.name = name.front().substr(2), .values = default_in_call(text)};
      std::ranges::replace(flag.name, '-', '_');
      if (text.find("store_false") != std::string_view::npos) {
        // It goes first, so that a store_true option with the same destination overrides it.
        defaults.insert(defaults.begin(), negating_option(std::move(flag), text));
        continue;
      }
    } else if (is_in_class && indentation <= 4 && colon < equals &&
               equals != std::string_view::npos && shell::is_name(text.substr(0, colon))) {
      const std::string_view value = text.substr(equals + 1);
      flag = {.name = std::string(text.substr(0, colon)),
              .values = is_listed(value, "field(* dataclasses.field(*") ? default_in_call(value)
                                                                        : python_literal(value)};
    }
    if (!flag.values.empty()) defaults.push_back(std::move(flag));
  }
  return defaults;
}

std::vector<std::string> imported_modules(std::string_view code) {
  std::vector<std::string> modules;
  for (const std::string& line : split_at(code, "\n"))
    if (const auto words = split_at(line, " "); words.size() > 2 && words[0] == "from")
      modules.push_back(
          words[1].substr(std::min(words[1].find_first_not_of('.'), words[1].size())));
  return modules;
}

bool always_runs(std::string_view code, std::string_view text) {
  constexpr std::size_t kNone = std::string::npos;
  std::size_t conditional = kNone;  // the indentation of the outermost block that may not run
  bool is_found = false;
  for (const std::string& statement : python_statements(code)) {
    const std::size_t indentation = statement.find_first_not_of(" \t\r");
    if (indentation == kNone) continue;
    if (indentation <= conditional) conditional = kNone;
    const std::string_view rest = std::string_view(statement).substr(indentation);
    if (conditional == kNone && is_listed(rest, "if* el* def* class* for* while* except* case*") &&
        rest.find(':') != kNone && !is_listed(rest, "if__name__* defmain(* deftrain(*"))
      conditional = indentation;
    if (rest.find(text) == kNone) continue;
    if (conditional != kNone || rest.find("else") != kNone) return false;
    is_found = true;
  }
  return is_found;
}

namespace {

/// Returns the keyword arguments in the first call of `function`. `read` parses each value from the
/// text between its equals sign and the end of the statement. An argument is skipped if `read`
/// returns an empty vector.
std::vector<Flag> keyword_arguments(std::string_view code, std::string_view function,
                                    std::vector<std::string> (*read)(std::string_view)) {
  const std::string opening = std::string(function) + "(";
  std::size_t begin = code.find(opening);
  // A class such as MyTrainingArguments counts as its base, but asdict() is no dict().
  const auto is_other_name = [&](std::size_t at) {
    return function == "dict" && at > 0 && shell::is_name_letter(code[at - 1]);
  };
  while (begin != std::string_view::npos &&
         (is_other_name(begin) || code.substr(code.rfind('\n', begin) + 1).starts_with("class ")))
    begin = code.find(opening, begin + 1);
  if (begin == std::string_view::npos) return {};
  const std::string call = python_statements(code.substr(begin + function.size())).front();
  std::vector<Flag> arguments;
  int depth = 0;
  for (std::size_t at = 0; at < call.size() && (at == 0 || depth > 0); ++at) {
    if (call[at] == '"' || call[at] == '\'')
      at = end_of_python_string(call, at, call.substr(at, 1)) - 1;
    else
      depth += nesting_change(call[at]);
    if (depth != 1 || (at > 0 && call[at] != ',')) continue;
    const std::string_view rest = std::string_view(call).substr(at + 1);
    const std::size_t end = rest.find_first_of("=,");
    if (end == std::string_view::npos || rest[end] != '=') continue;
    Flag flag{.name = std::string(rest.substr(0, end)), .values = read(rest.substr(end + 1))};
    if (!flag.values.empty()) arguments.push_back(std::move(flag));
  }
  return arguments;
}

/// If `text` starts with a plain reference to a command-line argument, such as "args.size,",
/// returns the argument's name: {"size"}. Returns an empty vector for any other expression.
std::vector<std::string> option_in_expression(std::string_view text) {
  const std::vector<std::string> path = split_at(text.substr(0, text.find_first_of(",)")), ".");
  // Spaces were removed from the statement, so `not model_args.x` arrives as "notmodel_args.x".
  // Reject it explicitly, because it would otherwise match "*_args".
  if (path.size() != 2 || !is_listed(path[0], "args *_args") || path[0].starts_with("not") ||
      !shell::is_name(path[0]) || !shell::is_name(path[1]))
    return {};
  return {path[1]};
}

}  // namespace

std::vector<Flag> literal_arguments(std::string_view code, std::string_view function) {
  return keyword_arguments(code, function, python_literal);
}

std::vector<Flag> computed_arguments(std::string_view code, std::string_view function) {
  return keyword_arguments(code, function, [](std::string_view text) -> std::vector<std::string> {
    if (!python_literal(text).empty() || !option_in_expression(text).empty()) return {};
    return {""};
  });
}

std::vector<Flag> forwarded_options(std::string_view code, std::string_view function) {
  return keyword_arguments(code, function, option_in_expression);
}

}  // namespace stepcast
