// Reads the output of the Hugging Face Trainer, which TRL, axolotl and LLaMA-Factory use too. Its
// only step times are those of its progress bar, and the total time at the end.
#include <algorithm>
#include <array>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/interop/frameworks/logs/log_readers.h"
#include "sim/interop/frameworks/logs/progress_bar.h"

namespace stepcast {
namespace {

constexpr std::string_view kStepArguments =
    "per_device_train_batch_size gradient_accumulation_steps bf16 fp16 tf32 gradient_checkpointing "
    "optim use_liger_kernel torch_compile num_train_epochs max_steps deepspeed fsdp";

/// With skip_memory_metrics=False, these add up to the allocated peak of training.
constexpr std::array<std::string_view, 4> kMemoryTerms = {
    "before_init_mem_gpu", "init_mem_gpu_alloc_delta", "train_mem_gpu_alloc_delta",
    "train_mem_gpu_peaked_delta"};

/// Scripts print the arguments as "Training/evaluation parameters SFTConfig(", or on their own.
bool begins_arguments(const PlainLine& line) {
  if (line.text.starts_with("TrainingArguments(")) return true;
  return line.has("parameters ") && line.has("Training") &&
         (line.has("Arguments(") || line.has("Config("));
}

/// What the log has about one call of train().
struct TrainerRun {
  TrainingLog log = {};
  std::map<std::int64_t, ProgressBar> bars = {};  ///< by their number of steps
  std::int64_t total_steps = 0;                   ///< 0: not logged
  std::int64_t latest_bar = 0;
  std::int64_t bar_with_losses = 0;  ///< the one that was drawn last before a training loss
  std::array<std::optional<double>, kMemoryTerms.size()> memory_terms = {};
  double runtime = 0, steps_per_second = 0;
  bool has_trained = false, is_resumed = false;
};

class TrainerLogReader final : public LogReader {
 public:
  void add(const PlainLine& line) override {
    if (const auto drawing = parse_bar(line.text); drawing && !line.is_nested_bar)
      read_bar(*drawing);
    if (begins_arguments(line)) {
      begin_run();
      is_in_arguments_ = true;
    }
    if (is_in_arguments_) read_arguments(line.text);
    if (line.has("***** Running training *****")) {
      begin_run();
      is_in_arguments_ = false;
    }
    if (line.has(" = ")) read_header(line);
    if (line.has("training from ")) run_.is_resumed |= line.has("global step");
    if (line.has("{'") || line.has("train_") || line.has("_mem_gpu")) read_metrics(line);
  }

  bool has_begun() const override { return is_trainer_ || !run_.bars.empty(); }

  TrainingLog finish() override {
    TrainingLog log = std::move(run_.log);
    if (!has_begun()) return log;
    log.format = is_trainer_ ? LogFormat::kTrainer : LogFormat::kProgressBar;
    if (const auto bar = training_bar(); bar != run_.bars.end())
      log.steps = std::move(bar->second.steps);
    // The rate has three decimals. Of a resumed run, it also counts the steps before the
    // checkpoint.
    if (!run_.is_resumed && run_.steps_per_second >= 0.1)
      log.whole_run_seconds_per_step = 1 / run_.steps_per_second;
    else if (!run_.is_resumed && run_.steps_per_second > 0 && run_.total_steps > 0)
      log.whole_run_seconds_per_step = run_.runtime / static_cast<double>(run_.total_steps);
    if (std::ranges::all_of(run_.memory_terms, [](const auto& term) { return term.has_value(); })) {
      double bytes = 0;
      for (const std::optional<double>& term : run_.memory_terms) bytes += *term;
      log.memory.allocated = logged_size(std::max(bytes, 0.0), 1);
    }
    return log;
  }

 private:
  /// Each node prints the start of a run, so only a start after training steps is another run.
  void begin_run() {
    if (run_.has_trained) run_ = {};
    run_.bars.clear();
    is_trainer_ = true;
  }

  void read_bar(const BarDrawing& drawing) {
    constexpr std::size_t kMostBars = 8;
    if (run_.bars.size() == kMostBars && !run_.bars.contains(drawing.total))
      run_.bars.erase(training_bar() == run_.bars.begin() ? std::next(run_.bars.begin())
                                                          : run_.bars.begin());
    run_.bars[drawing.total].add(drawing);
    run_.latest_bar = drawing.total;
    run_.has_trained |= drawing.total == run_.total_steps && drawing.step > 0;
  }

  /// Evaluation and the preparation of data draw bars that look the same.
  std::map<std::int64_t, ProgressBar>::iterator training_bar() {
    for (const std::int64_t total : {run_.total_steps, run_.bar_with_losses})
      if (total != 0) return run_.bars.find(total);
    return std::ranges::max_element(run_.bars, {},
                                    [](const auto& bar) { return bar.second.elapsed(); });
  }

  /// Reads "TrainingArguments(a=1, b=2)", which newer versions print with a line for each argument.
  void read_arguments(std::string_view text) {
    text.remove_prefix(launcher_labels(text).size());
    const std::vector<std::string> words = split_at(text, " (");
    for (const std::string& word : words) {
      const std::size_t equals = word.find('=');
      const std::string name = word.substr(0, equals);
      if (equals == std::string::npos || !is_listed(name, kStepArguments)) continue;
      std::string value = word.substr(equals + 1);
      if (value.starts_with("[<")) {  // [<FSDPOption.FULL_SHARD: 'full_shard'>, ...]
        const std::string_view list = text.substr(text.find(word));
        value.clear();
        for (const std::string& part : split_at(list.substr(0, list.find(']')), "'"))
          if (part.find_first_of("<>") == std::string::npos)
            value += (value.empty() ? "" : " ") + part;
      }
      if (value.ends_with(',')) value.pop_back();
      if (const auto option = text_after(value, "OptimizerNames.")) value = lower_case(*option);
      run_.log.trainer_arguments[name] = value;
      if (is_one_of(value, {"None", "[]", "", "-1"})) run_.log.trainer_arguments.erase(name);
    }
    // Lines of other ranks may come between the arguments.
    if (text.ends_with(") ") &&
        (words.size() == 1 || text.find("output_dir=") != std::string_view::npos))
      is_in_arguments_ = false;
  }

  /// Reads the lines after "Running training".
  void read_header(const PlainLine& line) {
    TrainingLog& log = run_.log;
    const auto read = [&](std::string_view label, std::int64_t& value) {
      if (const std::int64_t count = count_after(line.text, label)) value = count;
    };
    read("Total optimization steps", run_.total_steps);
    read("Number of trainable parameters", log.trainable_parameters);
    log.state(RunFact::kMicroBatch, count_after(line.text, "Instantaneous batch size per device"),
              line.number);
    log.state(RunFact::kGlobalBatch, count_after(line.text, "distributed & accumulation)"),
              line.number);
    const std::int64_t accumulation = count_after(line.text, "Gradient Accumulation steps");
    if (const std::int64_t micro = log.stated(RunFact::kMicroBatch); micro > 0 && accumulation > 0)
      log.state(RunFact::kDataParallel, log.stated(RunFact::kGlobalBatch) / micro / accumulation,
                line.number);
  }

  /// Reads a dictionary of metrics, or a line of their table.
  void read_metrics(const PlainLine& line) {
    if (line.has("{'loss': ") || line.has("{'train_runtime': ")) {
      is_trainer_ = run_.has_trained = true;
      run_.bar_with_losses = run_.latest_bar;
    }
    // The table has the time as a clock, whose hours would be read as seconds.
    if (const auto runtime = number_after(line.text, "'train_runtime'")) run_.runtime = *runtime;
    if (const auto rate = number_after(line.text, "train_steps_per_second"))
      run_.steps_per_second = *rate;
    for (std::size_t i = 0; i < kMemoryTerms.size(); ++i) {
      auto rest = text_after(line.text, kMemoryTerms[i]);
      if (!rest) continue;
      rest->remove_prefix(std::min(rest->find_first_of("-0123456789"), rest->size()));
      const double sign = rest->starts_with('-') ? -1 : 1;
      if (sign < 0) rest->remove_prefix(1);
      if (const auto size = take_number(*rest))
        run_.memory_terms[i] = sign * *size * (rest->starts_with("MB") ? 1 << 20 : 1);
    }
    if (line.has("{'eval_")) return;
    // axolotl adds the peaks to each dictionary.
    LoggedMemory& memory = run_.log.memory;
    const auto gibibytes = [&](std::string_view key) {
      return logged_size(number_after(line.text, key), 1 << 30);
    };
    memory.allocated = std::max(memory.allocated, gibibytes("memory/max_allocated (GiB)"));
    memory.reserved = std::max(memory.reserved, gibibytes("memory/device_reserved (GiB)"));
  }

  TrainerRun run_;
  bool is_trainer_ = false, is_in_arguments_ = false;
};

}  // namespace

std::unique_ptr<LogReader> trainer_log_reader() { return std::make_unique<TrainerLogReader>(); }

}  // namespace stepcast
