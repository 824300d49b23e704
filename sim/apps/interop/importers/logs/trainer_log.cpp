// Reads the output of the Hugging Face Trainer, which TRL, axolotl and LLaMA-Factory use too. The
// total runtime at its end gives the step time of a log without a progress bar.
#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/apps/interop/importers/logs/logged_configuration.h"
#include "sim/apps/interop/importers/logs/trainer_arguments.h"
#include "sim/apps/interop/timings/progress_bar.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// The memory metrics that the Trainer logs with skip_memory_metrics=False. Their sum is the peak
/// allocated GPU memory during training.
constexpr std::array<std::string_view, 4> kMemoryTerms = {
    "before_init_mem_gpu", "init_mem_gpu_alloc_delta", "train_mem_gpu_alloc_delta",
    "train_mem_gpu_peaked_delta"};

/// The lines after "Running training", in the order in which the Trainer prints them.
enum HeaderLine : std::uint8_t {
  kExamples,
  kEpochs,
  kMicroBatch,
  kGlobalBatch,
  kAccumulation,
  kSteps,
  kTrainable
};
constexpr std::array<std::string_view, 7> kHeaderLabels = {"Num examples",
                                                           "Num Epochs",
                                                           "Instantaneous batch size per device",
                                                           "distributed & accumulation)",
                                                           "Gradient Accumulation steps",
                                                           "Total optimization steps",
                                                           "Number of trainable parameters"};

/// Returns the numeric value of `key` in a printed Python dictionary. Returns nothing if no
/// delimiter follows the number, since it may then be truncated.
std::optional<double> dictionary_number(std::string_view line, const std::string& key) {
  for (const char* ending : {",", "}", "'"})
    if (const auto number = number_after(line, key + "'", ending)) return number;
  return std::nullopt;
}

/// Parses the number at the start of `text`, which is the rest of a log line. Returns 0 if there is
/// none, or if interleaved output from another process may have corrupted it.
std::int64_t count_at_end_of_line(std::string_view text) {
  const double count = take_number(text).value_or(0);
  text = text.substr(0, text.find_last_not_of(' ') + 1);
  const bool is_whole = text.empty() || (text.find_first_of("-:/,.") != 0 &&
                                         text.find_last_of("0123456789") + 1 != text.size());
  return is_whole ? static_cast<std::int64_t>(count) : 0;
}

/// The logged data of one call of Trainer.train().
struct TrainerRun {
  TrainingLog log = {};
  TrainerArguments arguments = {};
  /// The numbers printed after "Running training"; a value of 0 means not logged.
  std::array<LoggedFact, kHeaderLabels.size()> header = {};
  std::optional<HeaderLine> last_header_line = {};
  std::int64_t header_line = 0;  ///< line number of "Running training"; 0: not seen yet
  bool has_bar = false;
  std::int64_t latest_step = 0;  ///< the counter of the latest progress bar
  std::array<std::optional<double>, kMemoryTerms.size()> memory_terms = {};
  double runtime = 0, steps_per_second = 0;
  double final_epoch = 0;
  std::map<std::string, double> evaluated_epochs = {};  ///< the latest of each evaluation data set
  double evaluation_seconds = 0;
  double evaluation_share = 0;  ///< the share of `runtime` that timed evaluations took
  double loss_reports = 0, loss_sum = 0, train_loss = 0;
  double first_epoch = 0, last_epoch = 0;             ///< the epochs of the first and the last loss
  double peak_lr = 0, last_lr = 0, last_lr_drop = 0;  ///< from the learning rates beside the losses
  double flops = 0;               ///< the Trainer's total_flos: the FLOPs of the whole run
  double adapted_parameters = 0;  ///< trainable parameters, as printed by PEFT or LLaMA-Factory
  bool has_trained = false, is_resumed = false, has_final_dictionary = false;

  std::int64_t total_steps() const { return header[kSteps].value; }

  /// Returns the share of the steps that followed a resumption, or nothing. Its losses start late.
  /// So do those of an excerpt, but only a resumed run has a train_loss that lacks the earlier
  /// ones.
  std::optional<double> resumed_share() const {
    if (loss_reports < 2 || loss_sum <= 0 || last_epoch <= first_epoch) return {};
    const double by_epochs = (1 - first_epoch / last_epoch) * loss_reports / (loss_reports - 1);
    const double by_losses = train_loss * loss_reports / loss_sum;
    if (std::max(by_epochs, by_losses) > 0.97 || std::abs(by_losses / by_epochs - 1) > 0.2)
      return {};
    return by_losses;
  }

  /// Returns the number of steps of a run that stopped early, or 0. The Trainer computes its rates
  /// from the planned number even then.
  double steps_until_stop() const {
    constexpr double kRounding = 0.01;
    const auto logged = [&](HeaderLine line) { return static_cast<double>(header[line].value); };
    if (logged(kGlobalBatch) == 0) {
      auto printed = arguments.values();
      const double epochs = number_of<double>(printed["num_train_epochs"]).value_or(0);
      // An epoch ends up to a step early if the accumulation does not divide its batches.
      const bool is_short =
          !printed.contains("max_steps") && final_epoch + kRounding < 0.95 * epochs;
      return is_short ? steps_per_second * runtime * final_epoch / epochs : 0;
    }
    if (final_epoch + kRounding >= logged(kEpochs)) return 0;
    const double per_epoch = std::ceil(logged(kExamples) / logged(kGlobalBatch));
    return (final_epoch + kRounding) * per_epoch < logged(kSteps) ? final_epoch * per_epoch : 0;
  }

  /// Returns whether the learning rate was still falling, far above the usual floor of a tenth of
  /// its peak, when the run ended. That shows an early stop, but not its step.
  bool ends_during_decay() const {
    return last_epoch > 0.9 * final_epoch && last_lr > (0.15 + 1 / loss_reports) * peak_lr &&
           last_lr_drop > 0.75 * (peak_lr - last_lr) / loss_reports;
  }

  /// Returns 0 if the time is unknown. The logged steps per second have three decimals, so a slow
  /// run needs its number of steps. Failing that, a rounding error of 2.5 % is accepted.
  double mean_step_seconds() const {
    constexpr double kRounding = 0.0005;
    if (steps_per_second == 0) return 0;
    if (const double steps = steps_until_stop(); steps > 0) return runtime / steps;
    if (total_steps() == 0 && ends_during_decay()) return 0;
    if (steps_per_second >= 0.1) return 1 / steps_per_second;
    if (total_steps() > 0) return runtime / static_cast<double>(total_steps());
    if (std::abs(loss_reports - steps_per_second * runtime) < kRounding * runtime)
      return runtime / loss_reports;
    return steps_per_second >= 0.02 ? 1 / steps_per_second : 0;
  }
};

class TrainerLogReader final : public LogReader {
 public:
  void add(const PlainLine& line) override {
    if (const auto drawing = parse_bar(line.text);
        drawing && !line.is_nested_bar && !drawing->is_of_other_work())
      read_bar(*drawing);
    // Read the metrics before checking for the start of a run, because a new run may begin on the
    // line where the previous run was cut off.
    if (line.has("{'") || line.has("train_") || line.has("_mem_gpu")) read_metrics(line);
    if (const auto count = number_after(line.text, "trainable params:", " ||"))
      run_.adapted_parameters = *count;
    if (const auto count = number_after(line.text, "total_flos ", "GF"))
      run_.flops = *count * (1 << 30);
    run_.log.tracks_cpu_memory |= line.has("before_init_mem_cpu");
    add_settings_of_trainer_message(line.text, announced_);
    if (begins_trainer_arguments(line)) {
      // Buffered output may put the arguments after the bar of their own run.
      starts_run_ |= run_.total_steps() > 0 || run_.has_final_dictionary;
      awaits_bar_ = true;
      begin_run();
      is_before_training_ = true;
    }
    if (line.has("***** Running training *****")) {
      begin_run();
      starts_run_ = true;
      awaits_bar_ = false;
      run_.arguments.close();
      run_.header_line = line.number;
      if (!announced_.empty()) run_.log.trainer_settings = std::exchange(announced_, {});
      is_before_training_ = false;
    }
    if (is_before_training_) run_.arguments.add(line);
    has_argument_rows_ |= line.text.ends_with(", ") && (line.has("gradient_checkpointing=") ||
                                                        line.has("per_device_train_batch_size="));
    if (line.has(" = ") || (run_.last_header_line && !run_.has_bar)) read_header(line);
    if (line.has("training from ")) run_.is_resumed |= line.has("global step");
  }

  bool has_begun() const override { return is_trainer_ || run_.has_bar; }

  TrainingLog finish() override {
    TrainingLog log = std::move(run_.log);
    if (!has_begun()) return log;
    log.format = is_trainer_ ? LogFormat::kTrainer : LogFormat::kProgressBar;
    log.trainer_arguments = run_.arguments.values();
    // LLaMA-Factory and Accelerate enable features whose arguments are False.
    for (auto& [name, value] : log.trainer_arguments)
      if (log.trainer_settings.contains(name) && value == "False") value = "True";
    log.has_stray_arguments = has_argument_rows_ && log.trainer_arguments.empty();
    log.broken_configuration = run_.arguments.damage();
    state_batch_sizes(log);
    if (has_started()) log.trainable_parameters = run_.header[kTrainable].value;
    if (log.trainable_parameters == 0)
      log.trainable_parameters = std::llround(run_.adapted_parameters);
    if (has_started()) state_run_length(log);
    if (run_.total_steps() > 0 && run_.steps_until_stop() == 0)
      log.work.flops = run_.flops / static_cast<double>(run_.total_steps());
    log.announced_steps = run_.total_steps();
    // The Trainer wrongly includes the steps before a checkpoint in the throughput of a resumed
    // run.
    const double seconds = run_.mean_step_seconds();
    if (const auto share = run_.resumed_share(); share && seconds > 0) {
      log.whole_run_seconds_per_step = seconds / *share;
      log.resumed_at =
          std::llround(std::min((1 - *share) * run_.runtime / seconds, kMaxLoggedNumber));
    } else if (!run_.is_resumed) {
      log.whole_run_seconds_per_step = seconds;
    }
    if (run_.evaluation_share < 1) log.whole_run_seconds_per_step *= 1 - run_.evaluation_share;
    if (std::ranges::all_of(run_.memory_terms, [](const auto& term) { return term.has_value(); })) {
      double bytes = 0;
      for (const std::optional<double>& term : run_.memory_terms) bytes += *term;
      log.memory.allocated = logged_size(std::max(bytes, 0.0), 1);
    }
    return log;
  }

 private:
  /// Handles the log message that announces a training run. Every node prints this message, so a
  /// repetition is not necessarily a new run. The data collected so far is discarded only if it
  /// includes training steps.
  void begin_run() {
    if (run_.has_trained) run_ = {};
    run_.has_bar = false;
    run_.last_header_line.reset();
    is_trainer_ = true;
  }

  void read_bar(const BarDrawing& drawing) {
    run_.has_bar = true;
    run_.latest_step = drawing.step;
    starts_run_ |= std::exchange(awaits_bar_, false) && drawing.step == 0;
    // A training bar at step 0 means that training is starting again, so discard the throughput of
    // the earlier run.
    if (drawing.total == run_.total_steps() && drawing.step == 0) run_.steps_per_second = 0;
    run_.has_trained |= drawing.total == run_.total_steps() && drawing.step > 0;
  }

  /// Reads one of the "label = number" lines that the Trainer prints after "Running training".
  void read_header(const PlainLine& line) {
    // Interleaved output can split a number across two lines. If this line ends in digits, they may
    // be the rest of the previous header line's number, so discard that number. This does not apply
    // to the Trainer's own lines, which contain " = " or "batch size".
    const std::string_view text = bare_line(line.text);
    if (run_.last_header_line && !line.has(" = ") && !line.has("batch size") &&
        is_rest_of_number(text.substr(text.rfind(' ') + 1)))
      run_.header[*run_.last_header_line].value = 0;
    for (std::size_t i = 0; i < kHeaderLabels.size(); ++i) {
      const std::optional<std::string_view> rest = text_after(line.text, kHeaderLabels[i]);
      // Evaluations print "Num examples" too, so accept that label only as the first header line
      // after "Running training".
      if (!rest || (i == kExamples && (run_.header_line == 0 || run_.last_header_line))) continue;
      if (const std::int64_t count = count_at_end_of_line(*rest))
        run_.header[i] = {count, line.number};
      run_.last_header_line = static_cast<HeaderLine>(i);
      run_.arguments.close();
    }
  }

  bool has_started() const { return run_.has_trained || run_.has_bar; }

  void state_run_length(TrainingLog& log) const {
    const auto steps = static_cast<double>(run_.total_steps());
    const auto batch = static_cast<double>(log.stated(RunFact::kGlobalBatch));
    const auto samples = static_cast<double>(run_.header[kExamples].value);
    const auto epochs = static_cast<double>(run_.header[kEpochs].value);
    if (batch == 0 || samples == 0 || epochs == 0 || steps == 0) return;
    log.samples = run_.header[kExamples].value;
    // The logged number of epochs is rounded up. If max_steps ends the last epoch early, compute
    // the fractional number of epochs from the steps instead.
    log.epochs = steps < std::floor(samples / batch) * epochs ? steps * batch / samples : epochs;
  }

  void state_batch_sizes(TrainingLog& log) const {
    const auto& header = run_.header;
    const std::int64_t micro = header[kMicroBatch].value, global = header[kGlobalBatch].value,
                       accumulation = header[kAccumulation].value;
    const bool is_whole = micro > 0 && global > 0 && accumulation > 0 && global % micro == 0 &&
                          global / micro % accumulation == 0 &&
                          (run_.total_steps() > 0 || has_started());
    if (is_whole) {
      log.state(RunFact::kMicroBatch, micro, header[kMicroBatch].line);
      log.state(RunFact::kGlobalBatch, global, header[kGlobalBatch].line);
      log.state(RunFact::kDataParallel, global / micro / accumulation, header[kAccumulation].line);
    } else if (run_.last_header_line) {
      log.broken_batch_sizes = {
          .line = static_cast<int>(run_.header_line),
          .message =
              "the batch sizes after \"Running training\" are cut off or broken, so the number of "
              "GPUs is unknown; give it with --gpus",
          .related = {"--gpus"}};
    }
  }

  /// Reads metrics from a printed Python dictionary, or from a line of the Trainer's final metrics
  /// table.
  void read_metrics(const PlainLine& line) {
    if (line.has("{'loss': ") || line.has("{'train_runtime': ") || line.has("'step_seconds': "))
      is_trainer_ = run_.has_trained = true;
    if (line.has("{'loss': ")) {
      run_.log.has_preference_rewards = line.has("'rewards/chosen'");
      run_.loss_sum += dictionary_number(line.text, "{'loss").value_or(0);
      run_.last_epoch = dictionary_number(line.text, "'epoch").value_or(run_.last_epoch);
      const double lr = dictionary_number(line.text, "'learning_rate").value_or(0);
      run_.last_lr_drop = std::exchange(run_.last_lr, lr) - lr;
      run_.peak_lr = std::max(run_.peak_lr, lr);
      run_.evaluation_share = 0;  // A later run does not share the evaluations of the first.
      if (++run_.loss_reports == 1) run_.first_epoch = run_.last_epoch;
    }
    if (const auto loss = dictionary_number(line.text, "'train_loss")) run_.train_loss = *loss;
    read_runtimes(line.text);
    run_.has_final_dictionary |= line.has("'train_runtime'");
    // Prefer the printed dictionary to the table. Only the dictionary has a delimiter after each
    // number, which shows that the number is not truncated.
    if (const auto rate = run_.has_final_dictionary
                              ? dictionary_number(line.text, "train_steps_per_second")
                              : number_after(line.text, "train_steps_per_second", " "))
      run_.steps_per_second = *rate;
    for (std::size_t i = 0; i < kMemoryTerms.size(); ++i) {
      auto rest = text_after(line.text, kMemoryTerms[i]);
      if (!rest) continue;
      rest->remove_prefix(std::min(rest->find_first_of("-0123456789"), rest->size()));
      const double sign = rest->starts_with('-') ? -1 : 1;
      if (sign < 0) rest->remove_prefix(1);
      if (const auto size = take_number(*rest); size && rest->find_first_of("M,}'") == 0)
        run_.memory_terms[i] = sign * *size * (rest->starts_with("MB") ? 1 << 20 : 1);
    }
    if (line.has("{'eval_")) return;
    read_tokens(line);
    // axolotl adds the peak memory to each dictionary of metrics.
    LoggedMemory& memory = run_.log.memory;
    const auto gibibytes = [&](const char* key) {
      return logged_size(dictionary_number(line.text, key), 1 << 30);
    };
    memory.allocated = std::max(memory.allocated, gibibytes("memory/max_allocated (GiB)"));
    memory.reserved = std::max(memory.reserved, gibibytes("memory/device_reserved (GiB)"));
  }

  /// Reads runtimes only from dictionaries, because the Trainer's final table has h:mm:ss.
  void read_runtimes(std::string_view text) {
    const std::optional<double> logged_epoch = dictionary_number(text, "'epoch");
    const double epoch = logged_epoch.value_or(0);
    // With several evaluation data sets, each has a key 'eval_NAME_runtime'.
    const std::string_view before = text.substr(0, text.find("_runtime'"));
    const std::string name(before.substr(before.rfind('\'') + 1));
    // An evaluation before train() has no epoch, or prepares the model, unlike eval_on_start's.
    const bool is_in_runtime =
        epoch > 0 || (logged_epoch && text.find("model_preparation_time") == std::string::npos);
    // Each node prints the same evaluation.
    if (const auto seconds = dictionary_number(text, "_runtime");
        seconds && is_listed(name, "eval eval_*") && is_in_runtime &&
        epoch > run_.evaluated_epochs.try_emplace(name, -1).first->second) {
      run_.evaluation_seconds += *seconds;
      run_.evaluated_epochs[name] = epoch;
    }
    if (const auto runtime = dictionary_number(text, "'train_runtime"); runtime && *runtime > 0) {
      run_.runtime = *runtime;
      run_.final_epoch = epoch;
      if (!run_.has_final_dictionary) run_.evaluation_share = run_.evaluation_seconds / *runtime;
    }
  }

  /// Computes the mean tokens per step from the cumulative token counts in a metrics dictionary.
  /// The number of steps so far is taken from the progress bar.
  void read_tokens(const PlainLine& line) {
    if (run_.is_resumed || run_.latest_step == 0 || !line.has("{'loss': ")) return;
    const auto steps = static_cast<double>(run_.latest_step);
    if (const auto tokens = dictionary_number(line.text, "'num_input_tokens_seen"))
      run_.log.work.padded_tokens = *tokens / steps;
    if (const auto tokens = dictionary_number(line.text, "'num_tokens"))
      run_.log.work.real_tokens = *tokens / steps;
  }

  TrainerRun run_;
  bool awaits_bar_ = false;  ///< whether no bar has followed the latest list of arguments
  /// Logged Trainer settings that are not yet assigned to a run.
  std::map<std::string, std::string> announced_;
  bool is_trainer_ = false, is_before_training_ = false, has_argument_rows_ = false;
};

/// Reads the trainer_log.jsonl that LLaMA-Factory writes into its output folder:
///
///   {"current_steps": 20, "total_steps": 500, "loss": 1.98, "elapsed_time": "0:01:25", ...}
class LlamaFactoryLogReader final : public LogReader {
 public:
  void add(const PlainLine& line) override {
    if (!line.text.starts_with("{\"current_steps\"")) return;
    const std::int64_t step = count_after(line.text, "\"current_steps\"", ",");
    if (step == 0) return;
    log_.format = LogFormat::kTrainer;
    // Most releases write the metric rewards/accuracies as "accuracy", and some write null for SFT.
    log_.has_preference_rewards |=
        line.has("\"rewards/") || number_after(line.text, "\"accuracy\"", ",").has_value();
    for (const char* ending : {",", "}"})
      if (const auto tokens = number_after(line.text, "\"total_tokens\"", ending))
        log_.work.padded_tokens = *tokens / static_cast<double>(step);
  }

  bool has_begun() const override { return log_.format != LogFormat::kUnknown; }

  TrainingLog finish() override { return std::move(log_); }

 private:
  TrainingLog log_;
};

}  // namespace

std::unique_ptr<LogReader> trainer_log_reader() { return std::make_unique<TrainerLogReader>(); }

std::unique_ptr<LogReader> llama_factory_log_reader() {
  return std::make_unique<LlamaFactoryLogReader>();
}

}  // namespace stepcast
