#include <algorithm>

#include "sim/apps/interop/shell/arithmetic.h"
#include "sim/apps/interop/shell/interpreter.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

using Output = std::optional<std::string>;

Output echo_output(const Fields& words) {
  const std::string option = words.size() > 1 ? words[1].text : "";
  const bool has_option = option.size() > 1 && option[0] == '-' &&
                          option.find_first_not_of("neE", 1) == std::string::npos;
  const std::string text = joined(words, has_option ? 2 : 1);
  if (has_option &&
      (text.find('\\') != std::string::npos || is_one_of(text.substr(0, 2), {"-n", "-e"})))
    return std::nullopt;
  return has_option && option.find('n') != std::string::npos ? text : text + "\n";
}

/// Returns `text` quoted as by printf's %q. Returns nullopt if it contains ~, # or a character that
/// is not printable ASCII.
Output quoted_for_shell(const std::string& text) {
  if (text.empty()) return "''";
  constexpr std::string_view kSpecial = " !\"$&'()*,;<>?[\\]^`{|}";
  std::string quoted;
  for (const char letter : text) {
    const bool is_marker = letter == kMarkerBegin || letter == kMarkerEnd;
    // Give up on ~ and #, because whether bash escapes them depends on their position in the word.
    if (!is_marker && (letter < ' ' || letter >= '~' || letter == '#')) return std::nullopt;
    if (kSpecial.find(letter) != std::string_view::npos) quoted += '\\';
    quoted += letter;
  }
  return quoted;
}

/// Returns the output of printf. Only %s, %q, %d, %% and \n are supported.
Output printf_output(const Fields& words, Budget& budget) {
  if (words.size() < 2 || !is_known(words[1].text) || words[1].text.starts_with('-'))
    return std::nullopt;
  const std::string& format = words[1].text;
  std::string text;
  std::size_t next = 2;
  do {
    budget.spend(format.size());
    for (std::size_t i = 0; i < format.size(); ++i) {
      if (format[i] != '%' && format[i] != '\\') {
        text += format[i];
        continue;
      }
      const std::string directive = format.substr(i++, 2);
      if (directive == "%%" || directive == "\\n") {
        text += directive == "%%" ? '%' : '\n';
        continue;
      }
      const Field argument = next < words.size() ? words[next++] : Field{};
      const bool is_integer =
          std::to_string(number_of<std::int64_t>(argument.text).value_or(0)) == argument.text;
      const Output converted = directive == "%q" ? quoted_for_shell(argument.text)
                               : directive == "%s" || (directive == "%d" && is_integer)
                                   ? Output(argument.text)
                                   : std::nullopt;
      if (argument.is_spread || !converted) return std::nullopt;
      text += *converted;
    }
  } while (next > 2 && next < words.size());
  return text;
}

Output seq_output(const Fields& words, Budget& budget) {
  std::vector<std::int64_t> numbers;
  for (std::size_t i = 1; i < words.size(); ++i) {
    const auto number = number_of<int>(words[i].text);
    if (!number) return std::nullopt;
    numbers.push_back(*number);
  }
  if (numbers.empty() || numbers.size() > 3 || (numbers.size() == 3 && numbers[1] <= 0))
    return std::nullopt;
  std::string text;
  for (std::int64_t i = numbers.size() > 1 ? numbers[0] : 1; i <= numbers.back();
       i += numbers.size() == 3 ? numbers[1] : 1) {
    text += std::to_string(i) + "\n";
    budget.check_size(text.size());
  }
  return text;
}

/// Emulates expr and bc for expressions that the shell's arithmetic evaluates identically: small
/// decimal integers with + - * / % and parentheses. Returns nullopt for any other expression.
Output calculator_output(const std::string& text, Budget& budget) {
  // With at most 18 digits in total, no result overflows int64.
  constexpr std::ptrdiff_t kMaxDigits = 18;
  const auto is_digit = [](char letter) { return letter >= '0' && letter <= '9'; };
  if (text.find_first_not_of("0123456789+-*/%() \n") != std::string::npos ||
      text.find("**") != std::string::npos || text.find('\n') < text.size() - 1 ||
      std::ranges::count_if(text, is_digit) > kMaxDigits || std::ranges::none_of(text, is_digit))
    return std::nullopt;
  for (std::size_t i = 0; i + 1 < text.size(); ++i)
    if (text[i] == '0' && is_digit(text[i + 1]) && (i == 0 || !is_digit(text[i - 1])))
      return std::nullopt;
  const auto value = evaluate_arithmetic(text, {}, budget).value;
  return value ? Output(std::to_string(*value) + "\n") : std::nullopt;
}

Output path_output(const std::string& program, const std::string& path) {
  const std::string_view last = base_name(path);
  if (last.empty() || !is_known(last) || path.starts_with('-')) return std::nullopt;
  if (program == "basename") return std::string(last) + "\n";
  if (last.size() == path.size()) return ".\n";
  return path.substr(0, std::max<std::size_t>(path.size() - last.size() - 1, 1)) + "\n";
}

}  // namespace

std::optional<bool> quiet_grep_result(const Fields& words, const std::string& input) {
  const std::string& pattern = words.back().text;
  const bool has_pattern =
      words.size() == 3 ? !pattern.starts_with('-') : words.size() == 4 && words[2].text == "--";
  if (words[0].text != "grep" || !has_pattern || words[1].text != "-q" || pattern.empty() ||
      !is_known(input) || !is_known(pattern) ||
      pattern.find_first_of(".*[^$\\\n") != std::string::npos)
    return std::nullopt;
  return input.find(pattern) != std::string::npos;
}

std::optional<std::string> output_of_utility(const Fields& words, const std::string& input,
                                             Budget& budget) {
  const std::string& program = words[0].text;
  if (program == "echo") return echo_output(words);
  if (program == "printf") return printf_output(words, budget);
  if (program == "seq") return seq_output(words, budget);
  if (program == "cat" && words.size() == 1) return input;
  if (program == "bc" && words.size() == 1) return calculator_output(input, budget);
  if (program == "mkdir" || program == "sleep") return "";
  if (is_one_of(program, {"dirname", "basename"}) && words.size() == 2)
    return path_output(program, words[1].text);
  // expr requires each operand and operator as a separate argument, so emulate only that form.
  if (program == "expr" && std::all_of(words.begin() + 1, words.end(), [](const Field& word) {
        return word.text.size() == 1 || number_of<std::int64_t>(word.text);
      }))
    return calculator_output(joined(words, 1), budget);
  return std::nullopt;
}

}  // namespace stepcast::shell
