// Parses the output of training_log() and report_memory() in Megatron-LM's training.py and
// utils.py:
//
//    iteration   20/ 1000 | consumed samples: 80 | elapsed time per iteration (ms): 1572.7 | ...
//   [Rank 0] (after 20 iterations) memory (MB) | allocated: 9554.8 | max allocated: 12003.6 | ...
//
// Some Megatron Bridge logs have only lines such as "Step Time : 0.80s GPU utilization: ...".
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/input/byte_stream.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// Finds the training command that a launch script has echoed into the log of Megatron-LM.
class EchoedCommand {
 public:
  void add(const PlainLine& line);
  /// Returns the last echoed command that has a .py script and --num-layers, split into arguments.
  /// Empty if the log has no such command.
  const std::vector<std::string>& words() const { return words_; }

 private:
  /// The text so far of a multi-line command whose lines end in a backslash.
  std::string continued_;
  std::vector<std::string> words_;
};

/// Splits a logged command into arguments. Accepts the output of `echo` or `set -x`, or a printed
/// Python list such as ['python', 'train.py'].
std::vector<std::string> echoed_words(std::string_view command) {
  const bool is_list = command.find("', '") != std::string_view::npos;
  // A sentence may follow the list, as in DeepSpeed's "[...] exits with return code = 1".
  if (const std::size_t end = command.rfind("']"); is_list && end != std::string_view::npos)
    command = command.substr(0, end + 1);
  std::vector<std::string> words;
  char quote = '\0';
  bool is_in_word = false;
  for (const char letter : command) {
    if (quote == '\0' && (letter == ' ' || letter == '\t' ||
                          (is_list && (letter == ',' || letter == '[' || letter == ']')))) {
      is_in_word = false;
      continue;
    }
    if (!std::exchange(is_in_word, true)) words.emplace_back();
    if (letter == quote || (quote == '\0' && (letter == '\'' || letter == '"')))
      quote = quote == '\0' ? letter : '\0';
    else
      words.back() += letter;
  }
  return words;
}

void EchoedCommand::add(const PlainLine& line) {
  if (line.text.ends_with("\\ ") && continued_.size() < kMaxLineBytes) {
    continued_.append(line.text.substr(0, line.text.size() - 2)).append(" ");
    return;
  }
  if (continued_.empty() && !line.has("--num")) return;
  const std::string command = std::exchange(continued_, "") + std::string(line.text);
  std::vector<std::string> words = echoed_words(command);
  const auto is_among = [](std::string_view names) {
    return [names](const std::string& word) { return is_listed(word, names); };
  };
  // Ignore a command that contains '$'. It is the source text of a script, in which the shell has
  // not expanded the variables.
  const auto program = std::ranges::find_if(words, is_among("*.py"));
  if (command.find('$') != std::string::npos ||
      std::none_of(program, words.end(),
                   is_among("--num-layers --num_layers --num-layers=* --num_layers=*")))
    return;
  words.erase(std::find_if(program, words.end(), is_among("| || |& & && ; >* 1>* 2>* &>*")),
              words.end());
  words.erase(words.begin(), std::ranges::find_if(words, [](const std::string& word) {
                return is_listed(word.substr(word.rfind('/') + 1),
                                 "*torchrun deepspeed *python *python3 python3.* *.py");
              }));
  if (words.front().ends_with(".py")) words.insert(words.begin(), "python");
  words_ = std::move(words);
}

constexpr std::pair<std::string_view, RunFact> kFactsOfArguments[] = {
    {"--world-size", RunFact::kGpus},
    {"--tensor-model-parallel-size", RunFact::kTensorParallel},
    {"--pipeline-model-parallel-size", RunFact::kPipelineParallel},
    {"--context-parallel-size", RunFact::kContextParallel},
    {"--global-batch-size", RunFact::kGlobalBatch},
    {"--micro-batch-size", RunFact::kMicroBatch},
    {"--seq-length", RunFact::kSeqLen},
    {"--num-layers", RunFact::kLayers},
    {"--hidden-size", RunFact::kHiddenSize},
};

/// Returns the memory size that follows `label`, or nullopt if the number may be truncated. A
/// number is accepted if " |" follows it or if it has a decimal point. The second test is needed
/// for the last field of a line, which has no separator.
std::optional<double> logged_memory(std::string_view line, std::string_view label) {
  const std::string_view field = text_after(line, label).value_or("");
  std::string_view rest = field;
  const auto number = take_number(rest);
  const bool has_point = field.find('.') < field.size() - rest.size();
  return has_point || rest.starts_with(" |") ? number : std::nullopt;
}

class MegatronLogReader final : public LogReader {
 public:
  explicit MegatronLogReader(const std::string& file) : table_(file) {}

  void add(const PlainLine& line) override {
    ends_inside_line_ = !line.text.ends_with(' ');
    table_.add_line(line.text.substr(0, line.text.size() - (ends_inside_line_ ? 0 : 1)),
                    static_cast<int>(line.number));
    command_.add(line);
    if (line.has("iteration")) {
      if (line.has("elapsed time per iteration (")) read_iteration(line);
      if (line.has(" memory (")) read_memory(line.text);
    } else if (number_after(line.text, "Step Time :", "s GPU")) {
      log_.format = LogFormat::kMegatron;
    } else if (const std::int64_t gpus = announced_world_size(line.text)) {
      begin_run();
      // GPT-NeoX prints the size that its environment states, which may be that of one node.
      if (!line.has("NeoXArgs")) log_.state(RunFact::kGpus, gpus, line.number);
    } else if (line.has(" num_layers ...") || line.text.starts_with("num_layers ...")) {
      // Megatron-LM prints the num_layers row in its argument table at every start-up. So a new run
      // begins here; discard the data of earlier runs.
      begin_run();
    }
  }

  bool has_begun() const override { return log_.format != LogFormat::kUnknown; }

  TrainingLog finish() override {
    log_.megatron_command = command_.words();
    log_.megatron_arguments = std::move(table_).finish(ends_inside_line_);
    if (!log_.megatron_arguments) return std::move(log_);
    log_.format = LogFormat::kMegatron;
    for (const Flag& flag : log_.megatron_arguments->flags)
      for (const auto& [name, fact] : kFactsOfArguments)
        if (flag.name == name && flag.values.size() == 1)
          log_.state(fact, number_of<std::int64_t>(flag.values[0]).value_or(0), flag.line);
    // With a schedule, the table's global batch size is only a placeholder.
    if (std::ranges::count(log_.megatron_arguments->flags, "--step-batch-size-schedule",
                           &Flag::name) > 0)
      log_.facts.erase(RunFact::kGlobalBatch);
    return std::move(log_);
  }

 private:
  void begin_run() {
    log_ = {.format = LogFormat::kMegatron};
    starts_run_ = true;
  }

  void read_iteration(const PlainLine& line) {
    log_.format = LogFormat::kMegatron;
    log_.state(RunFact::kGlobalBatch, count_after(line.text, "global batch size", " |"),
               line.number);
    log_.ramped_batch = log_.stated(RunFact::kGlobalBatch);
  }

  /// Reads the memory reports in a line. There may be several, since ranks write concurrently.
  void read_memory(std::string_view text) {
    while (!text.empty()) {
      const std::size_t next = std::min(text.find("[Rank ", 1), text.size());
      // Include the next report's "[", which shows that this report's last number is complete.
      read_memory_of_rank(text.substr(0, next + 1));
      text.remove_prefix(next);
    }
  }

  void read_memory_of_rank(std::string_view report) {
    constexpr double kMebibyte = 1 << 20, kGigabyte = 1e9;
    const auto size = [&](std::string_view label, std::string_view label_of_bridge) {
      return std::max(logged_size(logged_memory(report, label), kMebibyte),
                      logged_size(logged_memory(report, label_of_bridge), kGigabyte));
    };
    const LoggedMemory memory{
        .allocated = size("| max allocated", "| mem-max-allocated-gigabytes"),
        .reserved = size(text_after(report, "| max cached") ? "| max cached" : "| max reserved",
                         "| mem-max-reserved-gigabytes"),
        // The rank defaults to 0, which is correct for old releases: they print no rank and report
        // only from rank 0.
        .rank = count_after(report, "[Rank", "]"),
        .is_of_first_step = count_after(report, "after ", " iteration") == 1};
    if (memory.allocated > Bytes(0) && std::pair(memory.allocated, memory.reserved) >=
                                           std::pair(log_.memory.allocated, log_.memory.reserved))
      log_.memory = memory;
    else if (memory.allocated > Bytes(0) && !memory.is_of_first_step)
      log_.memory.is_of_first_step = false;
  }

  ArgumentTableReader table_;
  EchoedCommand command_;
  bool ends_inside_line_ = false;
  TrainingLog log_;
};

}  // namespace

std::unique_ptr<LogReader> megatron_log_reader(const std::string& file) {
  return std::make_unique<MegatronLogReader>(file);
}

}  // namespace stepcast
