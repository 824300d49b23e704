// The readers of each framework's log lines. All of them see every line of a log.
#pragma once

#include <memory>

#include "sim/interop/importers/logs/log_text.h"
#include "sim/interop/importers/logs/training_log.h"

namespace stepcast {

class LogReader {
 public:
  virtual ~LogReader() = default;

  virtual void add(const PlainLine& line) = 0;
  /// Returns whether any line so far was recognized as this framework's output.
  virtual bool has_begun() const = 0;
  /// Returns the last run. Its format is kUnknown if the log is not of this framework.
  virtual TrainingLog finish() = 0;
};

/// Also reads the logs of Megatron-DeepSpeed and Megatron Bridge. `file` names the log in errors.
std::unique_ptr<LogReader> megatron_log_reader(const std::string& file);
std::unique_ptr<LogReader> torchtitan_log_reader();
std::unique_ptr<LogReader> trainer_log_reader();
/// Reads the Trainer's trainer_state.json, and the summary that Weights & Biases keeps of it.
std::unique_ptr<LogReader> trainer_state_reader();
/// Reads LLaMA-Factory's trainer_log.jsonl.
std::unique_ptr<LogReader> llama_factory_log_reader();

/// Returns `amount` units of `unit` bytes, or zero without an amount.
Bytes logged_size(std::optional<double> amount, double unit);

}  // namespace stepcast
