// Declarative description of a command's arguments. The parser, the help, the man page and shell
// completion are derived from it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace stepcast::cli {

/// The variable that receives the value. Its type determines what is accepted; a bool is a flag.
using Target = std::variant<bool*, std::string*, int*, std::int64_t*, std::uint64_t*, double*,
                            std::optional<double>*, std::vector<std::string>*>;

/// One argument of a command. Each function adds a rule and returns the option, so that they chain.
class Option {
 public:
  Option(std::string names, Target target, std::string help)
      : names(std::move(names)), target(target), help(std::move(help)) {}
  Option(const Option&) = delete;  // others refer to it

  Option& required() { return is_required = true, *this; }
  Option& one_of(std::vector<std::string> values) { return choices = std::move(values), *this; }
  /// Restricts an integer option to a range.
  Option& between(std::int64_t least, std::int64_t most) {
    return whole_range.emplace(least, most), *this;
  }
  /// Restricts a floating-point option to a range; "nan" is rejected.
  Option& number_in(double least, double most) { return number_range.emplace(least, most), *this; }
  /// Splits the value into a list at `separator`.
  Option& separated_by(char separator) { return delimiter = separator, *this; }
  /// Accepts a name that `stepcast list CATEGORY` shows, or a file.
  Option& named_in(std::string listed) { return category = std::move(listed), *this; }
  /// Allows a list option to be repeated; the values accumulate.
  Option& may_repeat() { return repeats = true, *this; }
  /// Allows the option without a value, which then means `value`.
  Option& bare_means(std::string value) { return bare_value = std::move(value), *this; }
  /// Shows the default in the help. Otherwise the help text states it where useful.
  Option& with_default_shown() { return shows_default = true, *this; }
  /// Marks a string as the name of an output file, or "-". Before the command runs, the file is
  /// checked to be writable, and it must differ from the command's inputs and other outputs.
  Option& writes_file() { return output = Output::kFile, *this; }
  /// Marks a string as the name of an output folder, which need not exist yet.
  Option& writes_folder() { return output = Output::kFolder, *this; }
  Option& needs(const Option& other) { return needed.push_back(&other), *this; }
  Option& excludes(const Option& other) { return excluded.push_back(&other), *this; }

  bool is_flag() const { return std::holds_alternative<bool*>(target); }
  /// Returns the option's names, such as "-o" and "--output", or the name of a positional argument.
  std::vector<std::string> words() const;
  /// Returns whether this is a positional argument.
  bool has_place() const { return names.find('-') != 0 && names.find('!') != 0; }

  /// Such as "-o,--output"; "!--no-fold" clears its bool; "scenario" is positional.
  const std::string names;
  const Target target;
  const std::string help;
  bool is_required = false, shows_default = false, repeats = false;
  std::vector<std::string> choices;
  std::optional<std::pair<std::int64_t, std::int64_t>> whole_range;
  std::optional<std::pair<double, double>> number_range;
  std::string category;
  std::optional<char> delimiter;
  std::optional<std::string> bare_value;
  std::vector<const Option*> needed, excluded;
  enum class Output : std::uint8_t { kNone, kFile, kFolder };
  Output output = Output::kNone;

  bool given = false;  ///< set by the parser
};

/// The arguments of a command in the order of its help. References to them stay valid.
class Options {
 public:
  template <typename Value>
  Option& add(std::string names, Value& value, std::string help) {
    return options_.emplace_back(std::move(names), Target(&value), std::move(help));
  }

  /// Silently ignores arguments that match no option.
  void ignore_others() { ignores_others_ = true; }
  bool ignores_others() const { return ignores_others_; }

  const std::deque<Option>& all() const { return options_; }
  std::deque<Option>& all() { return options_; }

 private:
  std::deque<Option> options_;
  bool ignores_others_ = false;
};

}  // namespace stepcast::cli
