#include "sim/interop/frameworks/logs/progress_bar.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/interop/frameworks/logs/log_text.h"

namespace stepcast {
namespace {

bool describes_training(std::string_view before_percent) {
  before_percent.remove_prefix(launcher_labels(before_percent).size());
  const std::vector<std::string> words = split_at(before_percent, " ");
  // The last word is the percentage. Loggers put time stamps and tags in brackets before it.
  return words.size() < 2 || is_one_of(words[words.size() - 2], {"Train:", "Training:"}) ||
         !words[words.size() - 2].ends_with(':') || words[words.size() - 2].ends_with("]:");
}

/// Returns the seconds of "1:02:03" or "02:03".
std::optional<double> clock_seconds(std::string_view text) {
  double seconds = 0;
  for (const std::string& part : split_at(text, ":")) {
    const auto count = number_of<unsigned>(part);
    if (!count) return std::nullopt;
    seconds = 60 * seconds + *count;
  }
  return seconds;
}

}  // namespace

std::optional<BarDrawing> parse_bar(std::string_view line) {
  const std::size_t percent = line.find("%|");
  if (percent == std::string_view::npos) return std::nullopt;
  const auto figures = text_after(line.substr(percent + 2), "| ");
  const std::size_t end = figures ? figures->find(']') : std::string_view::npos;
  if (end > 200 || !describes_training(line.substr(0, percent))) return std::nullopt;
  // "20", "60", "00:10", "00:18", "2.20it", "s"
  const std::vector<std::string> words = split_at(figures->substr(0, end), "/[<, ");
  if (words.size() < 6) return std::nullopt;
  const auto step = number_of<unsigned>(words[0]), total = number_of<unsigned>(words[1]);
  const auto elapsed = clock_seconds(words[2]);
  std::string_view unit = words[4];
  const double rate = take_number(unit).value_or(0);
  const bool is_inverted = unit == "s" && words[5] == "it";
  if (!step || !total || !elapsed || !(is_inverted || unit.ends_with("it"))) return std::nullopt;
  return BarDrawing{.step = *step,
                    .total = *total,
                    .elapsed = *elapsed,
                    .seconds_per_step = is_inverted || rate < 0.005 ? rate : 1 / rate};
}

void ProgressBar::add(const BarDrawing& drawing) {
  if (drawing.step == 0 || steps.restarts_at(drawing.step)) *this = {};
  if (drawing.step <= last_.step) return;
  // The rate is a ratio of two exponential moving averages, of steps and of seconds. A slow step
  // would distort the next ten rates, so this solves for the seconds since the last drawing.
  constexpr double kSmoothing = 0.3;  // tqdm's default
  const auto count = static_cast<double>(drawing.step - last_.step);
  const double seconds_before = smoothed_steps_ * last_.seconds_per_step;
  smoothed_steps_ = kSmoothing * count + (1 - kSmoothing) * smoothed_steps_;
  const double seconds =
      (smoothed_steps_ * drawing.seconds_per_step - (1 - kSmoothing) * seconds_before) / kSmoothing;
  // The clock bounds the result if drawings are missing, or the bar is smoothed in another way.
  const double by_clock = drawing.elapsed - last_.elapsed;
  steps.add(
      {.step = drawing.step, .value = std::clamp(seconds, by_clock - 1, by_clock + 1) / count});
  last_ = drawing;
}

}  // namespace stepcast
