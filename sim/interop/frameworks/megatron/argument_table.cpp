#include "sim/interop/frameworks/megatron/argument_table.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

struct LoggedArgument {
  std::string_view name, value;
};

/// Returns where the dots of a row begin. Another process may have written dots before the row,
/// whose name follows two spaces.
std::size_t dots_of_row(std::string_view line) {
  const std::size_t first = line.find(" ...");
  for (std::size_t at = first; at != std::string_view::npos && at > 0;
       at = line.find(" ...", at + 1)) {
    const std::size_t space = line.rfind(' ', at - 1);
    if (space != std::string_view::npos && space > 0 && line[space - 1] == ' ' &&
        std::isalpha(static_cast<unsigned char>(line[space + 1])) != 0)
      return at;
  }
  return first;
}

/// Parses "  tensor_model_parallel_size ...................... 8", after any prefix of a logger.
std::optional<LoggedArgument> logged_argument(std::string_view line) {
  const std::size_t dots = dots_of_row(line);
  if (dots == std::string_view::npos) return std::nullopt;
  const std::size_t end = line.find_first_not_of('.', dots + 1);
  if (end == std::string_view::npos || line[end] != ' ') return std::nullopt;
  std::string_view name = line.substr(0, dots), value = line.substr(end + 1);
  name.remove_prefix(name.rfind(' ') + 1);
  // Another process may have written before the line's end.
  value = value.substr(0, value.find(" ..."));
  if (value.find_first_of("0123456789") == 0) value = value.substr(0, value.find('['));
  for (const std::string_view word : {"False", "None", "True"})
    if (value.starts_with(word)) value = word;
  while (value.ends_with('\r') || value.ends_with(' ')) value.remove_suffix(1);
  if (name.empty()) return std::nullopt;
  return LoggedArgument{name, value};
}

constexpr std::string_view kFooter = "--- end of ";

/// MindSpeed's table has the heading "--- MindSpeed-LLM Arguments ---".
bool is_heading_or_footer(std::string_view line) {
  return line.find("rguments ---") != std::string_view::npos;
}

/// Returns the "12: " that srun puts before the output of a task, or an empty string.
std::string_view srun_label(std::string_view line) {
  const std::size_t digits = line.find_first_not_of(' ');
  const std::size_t end = line.find_first_not_of("0123456789", digits);
  const bool has_label =
      end != std::string_view::npos && end > digits && line.substr(end).starts_with(": ");
  return line.substr(0, has_label ? end + 2 : 0);
}

/// Returns whether `piece` is the rest of the row that `held` begins.
bool continues_row(std::string_view held, std::string_view piece) {
  if (const auto own = logged_argument(piece);
      own && piece.substr(0, dots_of_row(piece) - own->name.size()).ends_with("  "))
    return false;
  const auto begun = logged_argument(held);
  if (!begun) return true;
  if (piece.starts_with("--")) return false;
  if (begun->value.starts_with('[') && !begun->value.ends_with(']')) return true;
  return !piece.starts_with('[') && piece.find_first_of(" :") == std::string_view::npos;
}

/// Arguments that are True by default, and the flags that make them False.
constexpr std::pair<std::string_view, std::string_view> kNegatedArguments[] = {
    {"add_bias_linear", "--disable-bias-linear"},
    {"add_position_embedding", "--no-position-embedding"},
    {"attn_layernorm", "--no-attn-layernorm"},
    {"mlp_layernorm", "--no-mlp-layernorm"},
    {"final_layernorm", "--no-final-layernorm"},
    {"fp8_wgrad", "--no-fp8-wgrad"},
    {"gradient_accumulation_fusion", "--no-gradient-accumulation-fusion"},
    {"torch_fsdp2_reshard_after_forward", "--torch-fsdp2-no-reshard-after-forward"},
};

/// Returns the flag that gives the argument its value, or nothing if the argument is off.
std::optional<Flag> flag_of_argument(const LoggedArgument& argument, int line) {
  auto [name, value] = argument;
  for (const auto& [negated, flag] : kNegatedArguments)
    if (name == negated && value == "False") return Flag{.name = std::string(flag), .line = line};
  for (const std::string_view type : {"AttnBackend.", "PositionEmbeddingType."})
    if (value.starts_with(type)) value.remove_prefix(type.size());
  name.remove_prefix(std::min(name.find_first_not_of('_'), name.size()));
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

/// Parses " > padded vocab (size: 50257) with 47 dummy tokens (new size: 50304)". Most releases
/// build the tokenizer after they print the table.
std::optional<Flag> vocabulary_flag(std::string_view line, int number) {
  constexpr std::string_view kBefore = "> padded vocab (size: ";
  const std::size_t begin = line.find(kBefore);
  if (begin == std::string_view::npos) return std::nullopt;
  line.remove_prefix(begin + kBefore.size());
  const std::size_t end = line.find(')');
  if (end == std::string_view::npos) return std::nullopt;
  return Flag{
      .name = "--padded-vocab-size", .values = {std::string(line.substr(0, end))}, .line = number};
}

}  // namespace

void ArgumentTableReader::add_line(std::string_view line) {
  constexpr std::size_t kMaxRowBytes = 1 << 16;
  ++line_;
  if (line.empty()) return;
  const std::string_view label = label_.empty() ? "" : srun_label(line);
  if (label.empty()) {
    end_held_line();
    return add_whole_line(line, line_);
  }
  if (label != label_) return;
  line.remove_prefix(label.size());
  if (held_.size() > kMaxRowBytes || !continues_row(held_, line)) end_held_line();
  if (held_.empty()) held_number_ = line_;
  held_ += line;
  if (is_heading_or_footer(held_)) end_held_line();
}

void ArgumentTableReader::end_held_line() {
  if (!held_.empty()) add_whole_line(label_ + std::exchange(held_, ""), held_number_);
}

void ArgumentTableReader::add_whole_line(std::string_view line, int number) {
  constexpr std::size_t kMaxArguments = 200'000;
  if (is_heading_or_footer(line)) {
    const bool is_footer = line.find(kFooter) != std::string_view::npos;
    if (is_footer) place_ = Place::kAfterFooter;
    end_table();
    if (!is_footer) place_ = Place::kInTable;
    label_ = is_footer ? "" : srun_label(line);
    return;
  }
  if (auto size = vocabulary_flag(line, number); size && place_ != Place::kInTable) {
    // Flags of the table come later, so they override this one.
    std::vector<Flag>& flags = names_.empty() && last_ ? last_->flags : current_.flags;
    if (flags.empty() || flags.front().name != size->name)
      flags.insert(flags.begin(), std::move(*size));
    return;
  }
  // DeepSpeed prints its own settings in the same form after the table.
  const auto argument = place_ == Place::kAfterFooter ? std::nullopt : logged_argument(line);
  if (!argument) return;
  if (place_ == Place::kNoHeading && names_.contains(argument->name)) end_table();
  if (names_.empty()) current_.first_line = number;
  names_.emplace(argument->name);
  if (auto flag = flag_of_argument(*argument, number)) current_.flags.push_back(std::move(*flag));
  if (std::max(names_.size(), current_.flags.size()) > kMaxArguments)
    throw Error(ErrorKind::kInput, {{.file = file_,
                                     .line = number,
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
  end_held_line();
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
