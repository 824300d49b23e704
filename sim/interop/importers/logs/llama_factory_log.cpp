// Reads the trainer_log.jsonl that LLaMA-Factory writes into its output folder:
//
//   {"current_steps": 20, "total_steps": 500, "loss": 1.98, "elapsed_time": "0:01:25", ...}
#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/interop/importers/logs/log_readers.h"

namespace stepcast {
namespace {

/// Parses the line's "elapsed_time", such as "0:01:25" or "2 days, 3:04:05", into seconds.
std::optional<double> elapsed_seconds(std::string_view line) {
  const std::string_view rest = text_after(line, "\"elapsed_time\": \"").value_or("");
  if (rest.find('"') == std::string_view::npos) return std::nullopt;
  std::vector<std::string> parts = split_at(rest.substr(0, rest.find('"')), " ,:days");
  if (parts.size() == 3) parts.insert(parts.begin(), "0");
  if (parts.size() != 4) return std::nullopt;
  constexpr double kUnits[] = {86400, 3600, 60, 1};
  double seconds = 0;
  for (std::size_t i = 0; i < parts.size(); ++i) {
    const auto count = number_of<unsigned>(parts[i]);
    if (!count) return std::nullopt;
    seconds += *count * kUnits[i];
  }
  return seconds;
}

class LlamaFactoryLogReader final : public LogReader {
 public:
  void add(const PlainLine& line) override {
    if (!line.text.starts_with("{\"current_steps\"")) return;
    const auto seconds = elapsed_seconds(line.text);
    const Reading now{count_after(line.text, "\"current_steps\"", ","), seconds.value_or(0)};
    if (!seconds || now.step == 0) return;
    log_.format = LogFormat::kTrainer;
    log_.has_preference_rewards |= line.has("\"rewards/");
    // Start a new timing interval if the step number does not advance. The same step is logged
    // again after an evaluation and at the end of the run, and that time must not count as
    // training.
    const bool is_continued = now.step > last_.step && now.seconds >= last_.seconds;
    if (!is_continued || first_.step == 0) {
      end_interval();
      if (now.step < last_.step) log_.steps = {};
      first_ = now;
    }
    last_ = now;
    if (last_.seconds - first_.seconds >= kUsualInterval) end_interval();
    if (const auto tokens = number_after(line.text, "\"total_tokens\"", "}"))
      log_.work.padded_tokens = *tokens / static_cast<double>(now.step);
  }

  bool has_begun() const override { return log_.format != LogFormat::kUnknown; }

  TrainingLog finish() override {
    end_interval();
    // No initial measurement has to be discarded: timing starts at the first logged step, so no
    // interval includes the start-up time.
    log_.unusable_reports = 0;
    return std::move(log_);
  }

 private:
  /// Step times are averaged over periods of about kUsualInterval seconds, and at least
  /// kShortestInterval. The log reports only whole seconds, so shorter periods would be inaccurate.
  static constexpr double kUsualInterval = 60, kShortestInterval = 10;

  struct Reading {
    std::int64_t step = 0;
    double seconds = 0;
  };

  void end_interval() {
    if (const double seconds = last_.seconds - first_.seconds; seconds >= kShortestInterval)
      log_.steps.add(
          {.step = last_.step, .value = seconds / static_cast<double>(last_.step - first_.step)});
    first_ = last_;
  }

  TrainingLog log_;
  /// The first and latest log entries of the period over which the step time is being averaged.
  Reading first_, last_;
};

}  // namespace

std::unique_ptr<LogReader> llama_factory_log_reader() {
  return std::make_unique<LlamaFactoryLogReader>();
}

}  // namespace stepcast
