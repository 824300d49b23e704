// Reads the Hugging Face Trainer's trainer_state.json, and the run totals in train_results.json and
// wandb-summary.json. The files are scanned line by line instead of being parsed, because Python
// writes NaN, which is not valid JSON.
#include <algorithm>
#include <cmath>
#include <map>
#include <vector>

#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// Top-level keys of trainer_state.json. If such a key occurs several times, the first occurrence
/// is the top-level one, and is used.
constexpr std::string_view kStateKeys =
    "epoch global_step max_steps num_train_epochs train_batch_size";
/// The keys of run totals. A resumed run appends new totals to the history, so the last occurrence
/// of each key is used.
constexpr std::string_view kTotalKeys =
    "train_runtime train_samples_per_second train_steps_per_second train_loss total_flos "
    "num_input_tokens_seen eval/runtime";

/// One entry of log_history.
struct HistoryEntry {
  double step = 0;
  std::optional<double> loss = {};  ///< the mean loss since the previous entry with a loss
  double evaluation_seconds = 0;
  double tokens = 0;  ///< TRL's num_tokens: the cumulative number of tokens, without padding
};

/// Returns the step at which the run was last resumed, or 0 if it was not resumed. The Trainer
/// computes `train_loss` as the sum of the losses since the resumption, divided by the total number
/// of `steps`. So this function adds up the losses in `history` backward until the sum reaches
/// train_loss * steps.
double resumed_step(const std::vector<HistoryEntry>& history, double train_loss, double steps) {
  std::vector<HistoryEntry> losses = {{.loss = 0}};
  std::ranges::copy_if(history, std::back_inserter(losses), [&](const HistoryEntry& entry) {
    return entry.loss && entry.step <= steps;
  });
  if (losses.size() < 2 || train_loss == 0) return 0;
  losses.push_back({.step = steps, .loss = losses.back().loss});
  double rest = train_loss * steps;
  for (std::size_t i = losses.size() - 1; i > 0; --i) {
    const double loss = losses[i].loss.value_or(0), count = losses[i].step - losses[i - 1].step;
    if (loss * count > rest) {
      const double step = std::round(losses[i].step - rest / loss);
      // If the estimated resume step is within the first 3 % of the run, report no resumption. The
      // estimate can be off by that much, because logged losses are rounded and the steps after the
      // last history entry have no logged loss.
      return step > 0.03 * steps ? std::min(step, steps - 1) : 0;
    }
    rest -= loss * count;
  }
  return 0;
}

class TrainerStateReader final : public LogReader {
 public:
  void add(const PlainLine& line) override {
    if (line.number == 1) is_json_ = line.text.starts_with('{');
    if (!is_json_) return;
    has_history_ |= line.has("\"log_history\"") || line.has("train_steps_per_second\"") ||
                    line.has("\"train/global_step\"");
    has_state_ |= line.has("\"log_history\"");
    has_rewards_ |= line.has("rewards/chosen\"");
    for (std::string_view rest = line.text; !rest.empty();) {
      const std::size_t end = std::min(rest.find_first_of(",}"), rest.size() - 1);
      read_member(std::string(rest.substr(0, end + 1)) + ' ', line.number);
      if (rest[end] == '}') end_entry();
      rest.remove_prefix(end + 1);
    }
  }

  bool has_begun() const override { return has_history_; }

  TrainingLog finish() override {
    TrainingLog log;
    if (!has_history_) return log;
    log.format = LogFormat::kTrainer;
    log.has_preference_rewards = has_rewards_;
    log.total_steps = std::llround(value("max_steps"));
    const Number micro_batch = numbers_["train_batch_size"];
    log.state(RunFact::kMicroBatch, std::llround(micro_batch.value), micro_batch.line);
    // train_results.json has no step count, so derive it from the steps per second. That value is
    // rounded to three decimals, which is too coarse for very slow runs.
    if (value("global_step") == 0 && value("train_steps_per_second") >= 0.05)
      numbers_["global_step"].value =
          std::round(value("train_steps_per_second") * value("train_runtime"));
    if (value("global_step") == 0) return log;
    state_work(log);
    // The step time and the batch size need train_runtime, which only the final state of a run has.
    if (value("train_runtime") == 0) return log;
    state_step_time(log);
    state_batch(log);
    return log;
  }

 private:
  struct Number {
    double value = 0;
    std::int64_t line = 0;
  };
  double value(const std::string& key) { return numbers_[key].value; }

  /// Reads one `"key": number` member. `text` must include the following delimiter, which shows
  /// that the number is complete.
  void read_member(std::string_view text, std::int64_t line) {
    const std::size_t end = text.rfind("\":");
    if (end == std::string_view::npos || end == 0) return;
    std::string_view key = text.substr(0, end), rest = text.substr(end + 2);
    key.remove_prefix(key.rfind('"') + 1);
    if (key.starts_with("train/")) key.remove_prefix(key.find('/') + 1);
    const std::optional<double> number =
        take_number(rest, key == "total_flos" ? kMaxFlops : kMaxLoggedNumber);
    if (!number) return;
    if (is_listed(key, kStateKeys)) numbers_.emplace(key, Number{*number, line});
    if (is_listed(key, kTotalKeys)) numbers_[std::string(key)] = {*number, line};
    if (key == "train_runtime") trained_entries_ = history_.size();
    if (key == "step") entry_.step = *number;
    if (key == "loss") entry_.loss = number;
    if (key == "num_tokens") entry_.tokens = *number;
    if (is_listed(key, "eval_*runtime")) entry_.evaluation_seconds += *number;
  }

  void end_entry() {
    constexpr std::size_t kMaxEntries = std::size_t{1} << 21;
    if ((entry_.step > 0 || entry_.evaluation_seconds > 0) && history_.size() < kMaxEntries)
      history_.push_back(entry_);
    entry_ = {};
  }

  void state_work(TrainingLog& log) {
    log.work.flops = value("total_flos") / value("global_step");
    log.work.padded_tokens = value("num_input_tokens_seen") / value("global_step");
    log.work.samples =
        value("train_samples_per_second") * value("train_runtime") / value("global_step");
    log.work.may_halve_4_bit_weights = has_state_ && value("train_batch_size") == 0;
    // TRL's token count restarts from zero when a run is resumed, so use only the entries since the
    // count last decreased.
    HistoryEntry first, last;
    for (const HistoryEntry& entry : history_) {
      if (entry.tokens == 0) continue;
      if (entry.tokens < last.tokens) first = entry;
      last = entry;
    }
    if (last.step > first.step)
      log.work.real_tokens = (last.tokens - first.tokens) / (last.step - first.step);
  }

  void state_step_time(TrainingLog& log) {
    const double steps = value("global_step");
    history_.resize(std::min(trained_entries_, history_.size()));
    const double first = resumed_step(history_, value("train_loss"), steps);
    double seconds = value("train_runtime");
    // The runtime includes the evaluation of eval_on_start, which has step 0.
    for (const HistoryEntry& entry : history_)
      if (entry.step > first || first == 0) seconds -= entry.evaluation_seconds;
    log.epochs_per_step = value("epoch") / steps;
    log.included_evaluation_seconds = value("eval/runtime");
    log.resumed_at = std::llround(first);
    log.whole_run_seconds_per_step = std::max(seconds, 0.0) / (steps - first);
  }

  void state_batch(TrainingLog& log) {
    const double runtime = value("train_runtime"), steps = value("global_step"),
                 epochs = value("epoch"), rate = value("train_samples_per_second"),
                 micro_batch = value("train_batch_size");
    if (rate == 0 || epochs == 0 || steps != value("max_steps") || micro_batch < 1) return;
    log.epochs = epochs;
    log.samples = std::llround(std::min(rate * runtime / epochs, 1e15));
    // Infer the microbatches per step, but only if the error bound leaves one possible integer. The
    // error has two sources: the samples per second are rounded to three decimals, and the last
    // batch of an epoch may be smaller.
    const double microbatches = rate * runtime / steps / micro_batch;
    const bool has_whole_epochs = std::abs(epochs - value("num_train_epochs")) <= epochs / steps;
    const double error = microbatches * (0.0005 / rate + (has_whole_epochs ? epochs / steps : 0));
    if (error < 0.5 && std::abs(microbatches - std::round(microbatches)) <= error + 1e-3 &&
        microbatches * micro_batch < 1e9)
      log.state(RunFact::kGlobalBatch, std::llround(microbatches) * std::llround(micro_batch),
                numbers_["train_samples_per_second"].line);
  }

  std::map<std::string, Number> numbers_;
  std::vector<HistoryEntry> history_;
  HistoryEntry entry_;
  std::size_t trained_entries_ = 0;  ///< the size of `history_` when train_runtime was last read
  bool is_json_ = false, has_history_ = false, has_state_ = false, has_rewards_ = false;
};

}  // namespace

std::unique_ptr<LogReader> trainer_state_reader() { return std::make_unique<TrainerStateReader>(); }

}  // namespace stepcast
