#include "sim/apps/interop/timings/progress_bar.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/interop/timings/log_clocks.h"
#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// The maximum number of consecutive progress bar updates that a corrupted log is assumed to lose.
constexpr std::int64_t kMaxLostDrawings = 4;

/// Parses a count, which tqdm's unit_scale abbreviates as in "1.25k", and advances `text` past it.
std::optional<double> take_bar_number(std::string_view& text) {
  const std::optional<double> number = take_number(text, 1e12);
  if (!number || !(text.starts_with('k') || text.starts_with('M'))) return number;
  const double factor = text[0] == 'k' ? 1e3 : 1e6;
  text.remove_prefix(1);
  return *number * factor;
}

/// Parses the text before a bar's bracket: "LABEL 33%|###| 20/60 ", or without a total "LABEL 20it
/// " or "LABEL 20 rows ".
bool read_bar_counter(std::string_view text, BarDrawing& drawing) {
  const std::size_t begin = text.find_last_of(" |", text.find_last_of("0123456789")) + 1;
  std::string_view counter = text.substr(begin);
  const std::optional<double> step = take_bar_number(counter);
  if (!step) return false;
  drawing.step = std::llround(*step);
  drawing.label = text.substr(0, begin);
  if (!counter.starts_with('/') || counter == "/? ")
    return counter == "/? " || (!drawing.unit.empty() && bare_line(counter) == drawing.unit);
  counter.remove_prefix(1);
  drawing.total = std::llround(take_bar_number(counter).value_or(0));
  const std::size_t percent = drawing.label.rfind('%');
  if (percent == std::string_view::npos) return false;
  drawing.label = text.substr(0, text.find_last_not_of("0123456789% ", percent) + 1);
  return drawing.total > 0 && counter == " ";
}

/// Parses the text after a bar's bracket: "00:10<00:18,  2.20it/s, loss=1.9]".
bool read_bar_times(std::string_view text, BarDrawing& drawing) {
  const std::optional<LogField> elapsed = take_duration(text);
  if (!elapsed || !(text.starts_with('<') || text.starts_with(", "))) return false;
  // tqdm cuts a bar to the terminal's width, often within its postfix.
  const std::size_t end =
      text.find(']') != std::string_view::npos ? text.find(']') : text.rfind(',');
  if (end == std::string_view::npos || end == text.find(',')) return false;
  drawing.elapsed = elapsed->value;
  drawing.rest = text.substr(end + 1);
  text = drawing.postfix = text_after(text.substr(0, end + 1), ",").value_or("");
  const std::optional<double> rate = take_bar_number(text);
  if (!rate && !text.starts_with('?')) return true;
  if (!rate) text.remove_prefix(1);
  const std::string_view unit = text.substr(0, text.find_first_of(",]"));
  const bool is_inverted = unit.starts_with("s/");
  if (!is_inverted && !unit.ends_with("/s")) return false;
  drawing.unit = bare_line(unit.substr(is_inverted ? 2 : 0, unit.size() - 2));
  if (rate) drawing.seconds_per_step = is_inverted || *rate < 0.005 ? *rate : 1 / *rate;
  if (!is_inverted && drawing.seconds_per_step > 1)
    drawing.resolution = 0.01 * drawing.seconds_per_step * drawing.seconds_per_step;
  drawing.postfix = text.substr(unit.size());
  return true;
}

}  // namespace

bool BarDrawing::counts_epochs() const {
  return is_listed(name_key(unit), "ep epoch*") || is_listed(name_key(label), "epoch *epochs");
}

bool BarDrawing::is_of_other_work() const {
  if (label.empty() && unit == "it") return false;
  // Other output may precede a bar on its line, but only a label ends with a colon.
  std::vector<std::string> words = name_words(label.ends_with(':') ? label : "");
  words.erase(std::ranges::find(words, "loss"), words.end());
  if (name_key(label) == "epoch" ||
      has_listed_word(words,
                      "sanity sampling eval* val valid* test testing predict* infer* epochs"))
    return true;
  // The preparation of data or of a model has no loss.
  if (has_listed_word(
          words,
          "load loading download* upload* fetch* map filter* tokeniz* generate generati* extract* "
          "convert* pack* pars* preprocess* scan* cach* sav* writ* resolv* class dataset") &&
      !has_listed_word(name_words(postfix), "*loss"))
    return true;
  return !unit.empty() && !is_listed(name_key(unit), "it iter* step* batch* minibatch* update*") &&
         (counts_epochs() || !has_listed_word(words, "train* epoch"));
}

std::optional<BarDrawing> parse_bar(std::string_view line) {
  constexpr std::size_t kMaxBarStart = 4096;
  for (std::size_t at = line.find('[', 1); at < kMaxBarStart; at = line.find('[', at + 1)) {
    BarDrawing drawing;
    if (line[at - 1] == ' ' && read_bar_times(line.substr(at + 1), drawing) &&
        read_bar_counter(line.substr(0, at), drawing))
      return drawing;
  }
  return std::nullopt;
}

double BarSmoothing::step_seconds(const BarDrawing& drawing) {
  constexpr double kSmoothing = 0.3, kMinInterval = 0.1;  // tqdm's defaults
  const auto count = static_cast<double>(drawing.step - last_.step);
  // If the bar has so far been updated after every step, a jump in the step number means that the
  // log lost updates. tqdm still included those updates in its averages, so apply the smoothing
  // once for each step.
  const bool has_lost_drawings = (last_.step > 0 || drawing.step <= kMaxLostDrawings) &&
                                 smoothed_steps_ < 1.001 && drawing.seconds_per_step > kMinInterval;
  const double updates = has_lost_drawings ? count : 1;
  double kept = 1;
  for (double update = 0; update < updates && kept > 1e-9; ++update) kept *= 1 - kSmoothing;
  const double seconds_before = smoothed_steps_ * last_.seconds_per_step;
  smoothed_steps_ = (1 - kept) * count / updates + kept * smoothed_steps_;
  const double seconds =
      updates * (smoothed_steps_ * drawing.seconds_per_step - kept * seconds_before) / (1 - kept);
  // Keep the result within one second of the change in the bar's elapsed time, in case updates are
  // missing or the bar uses a different smoothing factor.
  const double by_clock = drawing.elapsed - last_.elapsed;
  last_ = drawing;
  return std::clamp(seconds, by_clock - 1, by_clock + 1) / count;
}

}  // namespace stepcast
