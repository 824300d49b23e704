#include "sim/apps/rl/verl/verl_log.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>
#include <vector>

#include "sim/apps/interop/timings/log_text.h"
#include "sim/apps/interop/timings/step_reading.h"
#include "sim/base/input/input_file.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr std::string_view kConfigStart = "{'actor_rollout_ref':", kStepTime = " - timing_s/step:";

constexpr std::string_view kBarStart = "Training Progress:";

/// Returns the index of the closing quote of the Python string that starts at `at`. If the string
/// is not closed, the result is at least text.size().
std::size_t closing_quote(std::string_view text, std::size_t at) {
  std::size_t end = at + 1;
  while (end < text.size() && text[end] != text[at]) end += text[end] == '\\' ? 2 : 1;
  return end;
}

/// Strips the log prefix `label` from `line`. The label is either a Ray actor prefix, such as
/// "(TaskRunner pid=7) ", or a time stamp. A time stamp matches any other of the same format.
/// Returns nullopt if the line lacks the prefix, which means that it comes from another source.
std::optional<std::string_view> without_label(std::string_view line, std::string_view label) {
  if (label.starts_with('(')) return text_after(line, label);
  const auto is_digit = [](char letter) { return letter >= '0' && letter <= '9'; };
  const bool is_alike =
      std::ranges::equal(label, line.substr(0, label.size()),
                         [&](char a, char b) { return a == b || (is_digit(a) && is_digit(b)); });
  return is_alike ? std::optional(line.substr(label.size())) : std::nullopt;
}

/// Reads the dictionary that Python's pprint has written, line by line. A list becomes the text
/// "a,b".
class PrintedDictionary {
 public:
  explicit PrintedDictionary(const std::string& file)
      : settings_{.config = Config(FlagList(file, {}))} {}

  /// Reads one line, and returns whether the dictionary has ended.
  bool read(std::string_view text, int line) {
    // Other log output may be interleaved with the printed dictionary, and is skipped. A line
    // belongs to the dictionary if it is indented, starts with a quote, or follows a key that still
    // lacks its value. Ray may break a line between a key and its value.
    const std::size_t first = std::min(text.find_first_not_of(' '), text.size());
    const bool continues =
        first > 1 || keys_.empty() || awaits_value_ || text.substr(first).starts_with('\'');
    for (std::size_t at = first; continues && at < text.size(); at = take(text, at, line))
      if (has_ended_) break;
    return has_ended_;
  }

  VerlSettings settings() && { return std::move(settings_); }

 private:
  /// Reads the token at `at`, and returns the index after it.
  std::size_t take(std::string_view text, std::size_t at, int line) {
    const char letter = text[at];
    const bool is_quoted = letter == '\'' || letter == '"';
    if (!is_quoted && std::string_view("{}[]:, ").find(letter) != std::string_view::npos) {
      punctuate(letter);
      if (lists_ == 0 && !items_.empty()) set_value(std::exchange(items_, ""), line);
      return at + 1;
    }
    const std::size_t end =
        std::min(is_quoted ? closing_quote(text, at) : text.find_first_of(",}] ", at), text.size());
    const std::string token(text.substr(at + (is_quoted ? 1 : 0), end - at - (is_quoted ? 1 : 0)));
    if (lists_ > 0)
      items_ += (items_.empty() ? "" : ",") + token;
    else if (awaits_value_)
      set_value(token, line);
    else if (!keys_.empty() && text.substr(std::min(end + 1, text.size())).starts_with(':'))
      keys_.back() = token;
    awaits_value_ = false;
    return end + (is_quoted ? 1 : 0);
  }

  void set_value(const std::string& value, int line) {
    std::string path;
    for (const std::string& key : keys_) path += (path.empty() ? "" : ".") + key;
    settings_.set(path, value, line);
  }

  void punctuate(char letter) {
    constexpr std::size_t kDeepest = 32;
    if (letter == ' ') return;
    lists_ = std::max(lists_ + (letter == '[' ? 1 : letter == ']' ? -1 : 0), 0);
    awaits_value_ = letter == ':' && lists_ == 0;
    if (lists_ == 0 && letter == '{' && keys_.size() < kDeepest) keys_.emplace_back();
    if (lists_ > 0 || letter != '}' || keys_.empty()) return;
    keys_.pop_back();
    has_ended_ = keys_.empty();
  }

  VerlSettings settings_;
  std::vector<std::string> keys_;
  std::string items_;  ///< the items of the open list
  int lists_ = 0;
  bool awaits_value_ = false, has_ended_ = false;
};

class StepLines {
 public:
  void read(const PlainLine& line) {
    if (std::exchange(is_first_, false)) return;
    const bool pauses = line.has("timing_s/testing") || line.has("timing_s/save_checkpoint");
    for (const char* const key :
         {"timing_s/step", "timing_s/gen", "timing_s/reshard", "timing_s/update_weights",
          "timing_s/generate_async", "timing_s/wait_prev_gen", "timing_s/sync_rollout_weights",
          "timing_s/reward", "timing_s/old_log_prob", "timing_s/ref", "timing_s/update_actor",
          "prompt_length/mean", "response_length/mean", "response_length/max",
          "response_length/clip_ratio"}) {
      const std::string label = " - " + std::string(key) + ":";
      auto number = number_after(line.text, label, " ");
      if (!number) number = number_after(line.text, label + "np.float64(", ")");
      if (number) (pauses ? paused_ : series_)[key].push_back(*number);
    }
  }

  double median_of(const char* key) const {
    const auto& series = series_.empty() ? paused_ : series_;
    return series.contains(key) ? median(series.at(key)) : 0;
  }

  void summarize(VerlLog& log) const {
    if (median_of("timing_s/step") == 0) return;
    const auto time = [&](const std::string& name) {
      return Seconds(median_of(("timing_s/" + name).c_str()));
    };
    log.prompt_mean = median_of("prompt_length/mean");
    log.responses = {.mean = median_of("response_length/mean"),
                     .clip_ratio = median_of("response_length/clip_ratio"),
                     .longest = std::llround(median_of("response_length/max"))};
    log.reward_time = time("reward");
    // Whether a step's time includes validation and checkpoints depends on the release.
    if (series_.empty()) return;
    log.steps = std::ssize(series_.at("timing_s/step"));
    // Older verl releases do not log update_weights, and include the weight synchronization
    // ("reshard") in the generation time. Move that time from generation to weight_sync.
    const Seconds reshard =
        time("update_weights") > Seconds(0) ? Seconds(0) : std::min(time("reshard"), time("gen"));
    log.measured = {.step_time = time("step"),
                    .weight_sync = time("update_weights") + reshard,
                    .generation = time("gen") - reshard,
                    .log_probs = time("old_log_prob"),
                    .reference = time("ref"),
                    .update = time("update_actor")};
    // In the one-step-off trainer, "gen" is only the wait for the generation pool.
    if (time("generate_async") > Seconds(0)) log.measured.generation = time("generate_async");
    if (log.measured.weight_sync == Seconds(0))
      log.measured.weight_sync = time("sync_rollout_weights");
    // Before verl 0.7, that trainer logs only its wait. If it waits, generation fills the step.
    constexpr double kLeastWaitShare = 0.02;
    if (time("wait_prev_gen") > time("step") * kLeastWaitShare)
      log.measured.generation = std::max(time("step") - log.measured.weight_sync, Seconds(0));
  }

 private:
  bool is_first_ = true;
  std::map<std::string, std::vector<double>> series_, paused_;
};

}  // namespace

bool is_verl_log(const std::string& file) {
  constexpr std::uint64_t kMaxBytes = 16 << 20;
  std::error_code failed;
  if (!std::filesystem::is_regular_file(file, failed)) return false;
  const InputFile input(file);
  bool is_log = false;
  if (!input.is_archive())
    for_each_log_line(
        utf8_stream(input.contents()),
        [&](const PlainLine& line) { is_log |= line.has(kConfigStart) || line.has(kStepTime); },
        [&](std::uint64_t bytes) { return !is_log && bytes < kMaxBytes; });
  return is_log;
}

VerlLog read_verl_log(const std::string& file) {
  VerlLog log;
  StepLines steps;
  std::optional<PrintedDictionary> open;
  TimesRecorder bar;
  std::string label;
  const auto take = [&](const PlainLine& line) {
    if (const std::size_t start = line.text.find(kConfigStart);
        start != std::string_view::npos && !open) {
      label = line.text.substr(0, start);
      if (const std::size_t name = label.rfind('(');
          name != std::string::npos && label.find("pid=", name) != std::string::npos)
        label.erase(0, name);
      open.emplace(file);
      steps = {};
      bar = {};
    }
    if (line.has(kStepTime)) return steps.read(line);
    if (const auto drawing = text_after(line.text, kBarStart))
      return bar.add({.text = *drawing, .number = line.number});
    const auto text = without_label(line.text, label);
    if (!open || !text || !open->read(*text, static_cast<int>(line.number))) return;
    log.settings = std::move(*open).settings();
    open.reset();
  };
  for_each_log_line(utf8_stream(InputFile(file).contents()), take,
                    [](std::uint64_t) { return true; });
  steps.summarize(log);
  if (const auto drawn = read_steps(std::move(bar).finish(), file, {}).statistics;
      drawn && log.steps == 0 && !log.has_lengths()) {
    log.steps = drawn->steps;
    log.measured.step_time = Seconds(drawn->median);
  }
  log.measured.source =
      counted(log.steps, "step") + " of " + std::filesystem::path(file).filename().string();
  return log;
}

}  // namespace stepcast
