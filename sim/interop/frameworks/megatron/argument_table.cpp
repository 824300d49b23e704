#include "sim/interop/frameworks/megatron/argument_table.h"

#include <algorithm>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

struct LoggedArgument {
  std::string_view name, value;
};

/// Parses "  tensor_model_parallel_size ...................... 8", after any prefix of a logger.
std::optional<LoggedArgument> logged_argument(std::string_view line) {
  const std::size_t dots = line.find(" ...");
  if (dots == std::string_view::npos) return std::nullopt;
  const std::size_t end = line.find_first_not_of('.', dots + 1);
  if (end == std::string_view::npos || line[end] != ' ') return std::nullopt;
  std::string_view name = line.substr(0, dots), value = line.substr(end + 1);
  name.remove_prefix(name.rfind(' ') + 1);
  while (value.ends_with('\r') || value.ends_with(' ')) value.remove_suffix(1);
  if (name.empty()) return std::nullopt;
  return LoggedArgument{name, value};
}

/// Returns the flag that gives the argument its value, or nothing if the argument is off.
std::optional<Flag> flag_of_argument(const LoggedArgument& argument, int line) {
  const auto& [name, value] = argument;
  if (name == "add_bias_linear" && value == "False")
    return Flag{.name = "--disable-bias-linear", .line = line};
  if (is_one_of(value, {"False", "None", "[]", ""})) return std::nullopt;
  Flag flag{.name = "--" + std::string(name), .line = line};
  std::ranges::replace(flag.name, '_', '-');
  // A pattern with an entry for each layer is one word on the command line, too.
  if (value.starts_with('[') && value.ends_with(']') && !name.ends_with("_freq"))
    flag.values = split_at(value, "[]', ");
  else if (value != "True")
    flag.values.emplace_back(value);
  return flag;
}

}  // namespace

void ArgumentTableReader::add_line(std::string_view line) {
  constexpr std::size_t kMaxArguments = 200'000;
  ++line_;
  if (line.find("rguments ---") != std::string_view::npos) {
    const bool is_footer = line.find("- end of ") != std::string_view::npos;
    if (is_footer) place_ = Place::kAfterFooter;
    end_table();
    if (!is_footer) place_ = Place::kInTable;
    return;
  }
  // DeepSpeed prints its own settings in the same form after the table.
  const auto argument = place_ == Place::kAfterFooter ? std::nullopt : logged_argument(line);
  if (!argument) return;
  if (place_ == Place::kNoHeading && names_.contains(argument->name)) end_table();
  if (names_.empty()) current_.first_line = line_;
  names_.emplace(argument->name);
  if (auto flag = flag_of_argument(*argument, line_)) current_.flags.push_back(std::move(*flag));
  if (std::max(names_.size(), current_.flags.size()) > kMaxArguments)
    throw Error(ErrorKind::kInput, {{.file = file_,
                                     .line = line_,
                                     .message = "has more than " + std::to_string(kMaxArguments) +
                                                " arguments; keep the table of one run"}});
}

void ArgumentTableReader::end_table() {
  if (names_.contains("num_layers")) {
    current_.earlier_tables = last_ ? last_->earlier_tables + 1 : 0;
    // The rows are sorted by name, and this one is among the last in every release.
    current_.is_cut = place_ == Place::kInTable && !names_.contains("world_size");
    last_ = std::move(current_);
  }
  current_ = {};
  names_.clear();
}

std::optional<ArgumentTable> ArgumentTableReader::finish() && {
  end_table();
  return std::move(last_);
}

std::optional<ArgumentTable> last_argument_table(std::string_view text, const std::string& file) {
  ArgumentTableReader reader(file);
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    reader.add_line(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return std::move(reader).finish();
}

}  // namespace stepcast
