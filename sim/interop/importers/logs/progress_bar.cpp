#include "sim/interop/importers/logs/progress_bar.h"

#include <algorithm>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/interop/importers/logs/log_text.h"

namespace stepcast {
namespace {

/// The maximum number of consecutive progress bar updates that a corrupted log is assumed to lose.
constexpr std::int64_t kMaxLostDrawings = 4;

bool describes_training(std::string_view before_percent) {
  before_percent.remove_prefix(launcher_labels(before_percent).size());
  const std::vector<std::string> words = split_at(before_percent, " ");
  // The last word is the percentage, so the word before it is the bar's label if it ends in ':'.
  // Accept a bar with no label or a training label. A word that ends in "]:" is a logger's
  // timestamp or tag, not a label.
  return words.size() < 2 || is_one_of(words[words.size() - 2], {"Train:", "Training:"}) ||
         !words[words.size() - 2].ends_with(':') || words[words.size() - 2].ends_with("]:");
}

/// Converts a duration such as "1:02:03" or "02:03" to seconds.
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
  const std::size_t percent = line.rfind("%|");
  if (percent == std::string_view::npos) return std::nullopt;
  const auto figures = text_after(line.substr(percent + 2), "| ");
  const std::size_t end = figures ? figures->find(']') : std::string_view::npos;
  if (end > 200 || !describes_training(line.substr(0, percent))) return std::nullopt;
  // Splits "20/60 [00:10<00:18, 2.20it/s" into "20", "60", "00:10", "00:18", "2.20it" and "s".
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
  const BarDrawing &last = current_.last, &earlier = interrupted_.last;
  // Step 1 also counts as a restart of the bar, in case the update for step 0 was corrupted.
  if (drawing.step == 0 || (drawing.step == 1 && last.step > kMaxLostDrawings)) {
    if (last.step > 0) interrupted_ = std::exchange(current_, {});
  } else if (earlier.step > last.step + kMaxLostDrawings && drawing.step > earlier.step &&
             drawing.elapsed >= earlier.elapsed) {
    current_ = std::exchange(interrupted_, {});
  }
  current_.add(drawing);
}

void ProgressBar::Count::add(const BarDrawing& drawing) {
  if (drawing.step <= last.step) return;
  // Undo tqdm's smoothing to recover the seconds since the previous update. The displayed speed is
  // the ratio of two exponential moving averages, of steps and of seconds, so one slow step would
  // otherwise distort the next ten values.
  constexpr double kSmoothing = 0.3, kMinInterval = 0.1;  // tqdm's defaults
  const auto count = static_cast<double>(drawing.step - last.step);
  // If the bar has so far been updated after every step, a jump in the step number means that the
  // log lost updates. tqdm still included those updates in its averages, so apply the smoothing
  // once for each step.
  const bool has_lost_drawings = (last.step > 0 || drawing.step <= kMaxLostDrawings) &&
                                 smoothed_steps < 1.001 && drawing.seconds_per_step > kMinInterval;
  const double updates = has_lost_drawings ? count : 1;
  double kept = 1;
  for (double update = 0; update < updates && kept > 1e-9; ++update) kept *= 1 - kSmoothing;
  const double seconds_before = smoothed_steps * last.seconds_per_step;
  smoothed_steps = (1 - kept) * count / updates + kept * smoothed_steps;
  const double seconds =
      updates * (smoothed_steps * drawing.seconds_per_step - kept * seconds_before) / (1 - kept);
  // Keep the result within one second of the change in the bar's elapsed time, in case updates are
  // missing or the bar uses a different smoothing factor.
  const double by_clock = drawing.elapsed - last.elapsed;
  steps.add(
      {.step = drawing.step, .value = std::clamp(seconds, by_clock - 1, by_clock + 1) / count});
  last = drawing;
}

}  // namespace stepcast
