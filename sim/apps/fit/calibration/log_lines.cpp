#include "sim/apps/fit/calibration/log_lines.h"

#include <algorithm>

#include "sim/base/error.h"
#include "sim/base/input/byte_stream.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// A run of CRs followed by an LF counts as one line ending if the LF is within this many
/// characters.
constexpr std::size_t kMaxReturns = 16;

bool is_rank_digit(char c) { return c >= '0' && c <= '9'; }

/// The prefix with which a launcher, such as srun or mpirun, labels a line of output.
struct Label {
  std::size_t length = 0;
  std::string task;
};

/// Extracts the task ID "1,0" from Open MPI's label "[1,0]<stdout>", or from its variants in newer
/// versions and with timestamps.
std::string task_in(std::string_view label) {
  for (std::size_t comma = label.find(','); comma != std::string_view::npos;
       comma = label.find(',', comma + 1)) {
    std::size_t begin = comma, end = comma + 1;
    while (begin > 0 && is_rank_digit(label[begin - 1])) --begin;
    while (end < label.size() && is_rank_digit(label[end])) ++end;
    if (begin < comma && end > comma + 1) return std::string(label.substr(begin, end - begin));
  }
  return "";
}

Label label_of(std::string_view line) {
  if (line.starts_with('[')) {
    if (const std::size_t tag = line.find(">:"); tag < 96)  // also false if ">:" is absent
      return {.length = tag + 2, .task = task_in(line.substr(0, tag))};
    std::size_t at = 1;
    while (at < line.size() && is_rank_digit(line[at])) ++at;
    if (at > 1 && at < 8 && at < line.size() && line[at] == ']')
      return {.length = at + 1, .task = std::string(line.substr(1, at - 1))};
    return {};
  }
  std::size_t at = std::min(line.find_first_not_of(' '), line.size());
  const std::size_t begin = at;
  while (at < line.size() && is_rank_digit(line[at])) ++at;
  const bool is_task = at > begin && at - begin < 8 && at < line.size() && line[at] == ':' &&
                       (at + 1 == line.size() || line[at + 1] == ' ');
  if (!is_task) return {};
  return {.length = at + 1, .task = std::string(line.substr(begin, at - begin))};
}

/// Rejects a log whose lines would take too much memory, before any of them is stored.
void check_lines(std::string_view text, const std::string& file) {
  constexpr int kMaxLines = 2'000'000;
  int line = 1;
  std::size_t length = 0;
  char previous = '\0';
  for (const char letter : text) {
    length = letter == '\n' || letter == '\r' ? 0 : length + 1;
    if (letter == '\r' || (letter == '\n' && previous != '\r')) ++line;
    previous = letter;
    if (line <= kMaxLines && length <= kMaxLineBytes) continue;
    throw Error(
        ErrorKind::kInput,
        {{.file = file,
          .line = line,
          .message = (line > kMaxLines ? "has more than " + std::to_string(kMaxLines) + " lines"
                                       : "has a line of more than 1 MiB") +
                     "; keep only the output of nccl-tests"}});
  }
}

}  // namespace

std::vector<LogLine> log_lines(std::string text, const std::string& file) {
  check_lines(text, file);
  text = with_plain_spaces(without_terminal_codes(text));
  std::vector<LogLine> lines;
  std::string_view rest(text);
  while (!rest.empty()) {
    const std::size_t end = std::min(rest.find_first_of("\r\n"), rest.size());
    std::string_view line = rest.substr(0, end);
    rest.remove_prefix(end);
    // Treat several CRs followed by an LF as one line ending, because terminals write CR CR LF
    // where the program wrote CR LF.
    const std::size_t returns =
        std::min(rest.substr(0, kMaxReturns).find_first_not_of('\r'), rest.size());
    const bool is_line_feed = returns < rest.size() && rest[returns] == '\n';
    rest.remove_prefix(is_line_feed ? returns + 1 : std::min<std::size_t>(1, rest.size()));
    Label label = label_of(line);
    const std::string_view body = line.substr(label.length);
    lines.push_back({.number = static_cast<int>(lines.size()) + 1,
                     .task = std::move(label.task),
                     .text = std::string(body.substr(0, body.find_last_not_of(" \t") + 1))});
  }
  return lines;
}

}  // namespace stepcast
