#include "sim/apps/interop/timings/log_text.h"

#include <algorithm>
#include <charconv>

#include "sim/apps/interop/timings/log_numbers.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr std::string_view kDecimalDigits = "0123456789";

/// Returns whether `line` resets the color without an escape. "[0m 20s]" is a duration instead.
bool has_bare_color_reset(std::string_view line) {
  for (const std::string_view reset : {"[0m", "[39m"})
    if (const std::size_t at = line.rfind(reset); at != std::string_view::npos) {
      const std::size_t next = line.find_first_not_of(" :.0123456789", at + reset.size());
      if (next == std::string_view::npos ||
          (line[next] != ']' && !(line[next] == 's' && is_ascii_digit(line[next - 1]))))
        return true;
    }
  return false;
}

/// Restores the escape of each terminal code, if a logger has spelled it out or dropped it.
void restore_escapes(std::string& line) {
  static constexpr std::string_view kSpellings[] = {"#033",    "^[",  "\\033", "\\x1b",
                                                    "\\u001b", "\\e", "ESC",   "␛"};
  std::string restored;
  std::size_t copied = 0;
  std::optional<bool> has_colors;
  for (std::size_t at = line.find('['); at != std::string::npos; at = line.find('[', at + 1)) {
    const std::size_t end = line.find_first_not_of("0123456789;", at + 1);
    const std::string_view before = std::string_view(line).substr(copied, at - copied);
    if (end == std::string::npos || before.ends_with('\x1b') ||
        (line[end] != 'm' && line[end] != 'A' && line[end] != 'K'))
      continue;
    std::size_t spelled = 0;
    for (const std::string_view spelling : kSpellings)
      if (before.ends_with(spelling)) spelled = spelling.size();
    if (spelled == 0 && !(line[end] == 'A' && at + 2 == line.size())) {
      if (line[end] != 'm' || end == at + 1) continue;
      if (!has_colors) has_colors = has_bare_color_reset(line);
      if (!*has_colors) continue;
    }
    restored.append(before.substr(0, before.size() - spelled)) += '\x1b';
    copied = at;
  }
  line.replace(0, copied, restored);
}

class LineSplitter {
 public:
  explicit LineSplitter(const std::function<void(const PlainLine&)>& take) : take_(take) {}

  void add(std::string_view block) {
    std::size_t at = 0, feed = block.find('\n'), carriage = block.find('\r');
    while (true) {
      const std::size_t end = std::min({feed, carriage, block.size()});
      extend_line(block.substr(at, end - at));
      if (end == block.size()) return;
      end_line(/*is_complete=*/true);
      at = end + 1;
      if (end == carriage) {
        carriage = block.find('\r', at);
      } else {
        feed = block.find('\n', at);
        ++number_;
      }
    }
  }

  void end_line(bool is_complete) {
    // A logger may spell out the carriage returns between the drawings of a bar.
    if (line_.find("%|") != std::string::npos) {
      const std::string whole = std::move(line_);
      const std::string_view mark = whole.find("^M") != std::string::npos ? "^M" : "#015";
      std::size_t at = 0;
      for (std::size_t end = 0; (end = whole.find(mark, at)) != std::string::npos;
           at = end + mark.size()) {
        line_ = whole.substr(at, end - at);
        pass_line(/*is_complete=*/true);
      }
      line_ = whole.substr(at);
    }
    pass_line(is_complete);
  }

 private:
  void pass_line(bool is_complete) {
    if (line_.empty()) return;
    restore_escapes(line_);
    const bool is_nested_bar = line_.ends_with("\x1b[A");
    if (line_.find('\x1b') != std::string::npos) line_ = without_terminal_codes(line_);
    if (is_complete) line_ += ' ';
    take_({.text = line_, .number = number_, .is_nested_bar = is_nested_bar});
    line_.clear();
  }

  /// Appends `text` up to the maximum length. A longer line of JSON is divided between two
  /// elements.
  void extend_line(std::string_view text) {
    while (line_.size() < kMaxLineBytes) {
      const std::size_t count = std::min(text.size(), kMaxLineBytes - line_.size());
      line_.append(text.substr(0, count));
      text.remove_prefix(count);
      if (line_.size() < kMaxLineBytes) return;
      std::size_t comma = std::max(line_.rfind("},{") + 1, line_.rfind("}, {") + 1);
      if (comma == 0) comma = std::max(line_.rfind("],[") + 1, line_.rfind("], [") + 1);
      if (comma == 0) return;
      take_({.text = std::string_view(line_).substr(0, comma + 1), .number = number_});
      line_.erase(0, comma + 1);
    }
  }

  const std::function<void(const PlainLine&)>& take_;
  std::string line_;
  std::int64_t number_ = 1;
};

}  // namespace

void for_each_log_line(ByteStream text, const std::function<void(const PlainLine&)>& take,
                       const std::function<bool(std::uint64_t bytes)>& goes_on) {
  LineSplitter splitter(take);
  std::uint64_t bytes = 0;
  for (std::string_view block; !(block = text.peek(kPieceOfStream)).empty();
       text.consume(block.size())) {
    splitter.add(block);
    if (!goes_on(bytes += block.size())) return;
  }
  splitter.end_line(/*is_complete=*/false);
}

void for_each_log_line(std::string_view text, const std::function<void(const PlainLine&)>& take) {
  LineSplitter(take).add(text);
}

std::optional<std::string_view> text_after(std::string_view text, std::string_view label) {
  const std::size_t at = text.find(label);
  if (at == std::string_view::npos) return std::nullopt;
  return text.substr(at + label.size());
}

std::optional<double> take_number(std::string_view& text, double most) {
  text.remove_prefix(std::min(text.find_first_not_of(" '\":="), text.size()));
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc()) return std::nullopt;
  std::string_view rest = text;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  if (leading_number(rest).size() > rest.size() - text.size()) {
    number = take_point_number(rest).value;
    text = rest;
  }
  const bool is_cut =
      text.empty() ||
      (text[0] == ',' && text.find_first_not_of(kDecimalDigits, 1) == std::string_view::npos);
  if (is_cut || !(number >= 0 && number <= most)) return std::nullopt;
  return number;
}

std::optional<double> number_after(std::string_view text, std::string_view label,
                                   std::string_view ending) {
  text = text_after(text, label).value_or("");
  const std::optional<double> number = take_number(text);
  return text.starts_with(ending) ? number : std::nullopt;
}

std::int64_t count_after(std::string_view text, std::string_view label, std::string_view ending) {
  return static_cast<std::int64_t>(number_after(text, label, ending).value_or(0));
}

std::string_view launcher_labels(std::string_view line) {
  // A label is a word that contains a digit and ends in a colon: "3:", "[rank0]:", "node-2:".
  std::size_t length = 0;
  while (true) {
    const std::size_t begin = line.find_first_not_of(' ', length);
    if (begin == std::string_view::npos) return line.substr(0, length);
    // A '[' inside a word also ends the word. It starts a label such as "[rank1]:" from another
    // process whose output interrupted this line.
    const std::size_t end = line.find_first_of(" :\"'=[", begin + (line[begin] == '[' ? 1 : 0));
    if (end == std::string_view::npos || line[end] != ':' ||
        line.substr(begin, end - begin).find_first_of(kDecimalDigits) == std::string_view::npos)
      return line.substr(0, length);
    length = end + 1;
  }
}

std::string_view bare_line(std::string_view line) {
  line.remove_prefix(launcher_labels(line).size());
  line.remove_prefix(std::min(line.find_first_not_of(' '), line.size()));
  return line.substr(0, line.find_last_not_of(" \r") + 1);
}

bool is_rest_of_number(std::string_view line) {
  line = bare_line(line);
  return line.find_first_of(kDecimalDigits) != std::string_view::npos &&
         line.find_first_not_of("0123456789.,e-") == std::string_view::npos;
}

}  // namespace stepcast
