// Declares a parser for the facts and the configuration in each training framework's log. Every
// line is passed to all of the parsers. The step times come from sim/apps/interop/timings.
#pragma once

#include <memory>
#include <utility>

#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/apps/interop/timings/log_text.h"

namespace stepcast {

/// A row of a table of log messages: a line that has `text` states the setting `key`.
struct SettingMessage {
  std::string_view text;
  const char *key, *value;
};

class LogReader {
 public:
  virtual ~LogReader() = default;

  virtual void add(const PlainLine& line) = 0;
  /// Returns whether any line so far was recognized as this framework's output.
  virtual bool has_begun() const = 0;
  /// Returns the data parsed for the last training run in the log. The result's format is kUnknown
  /// if this framework did not write the log.
  virtual TrainingLog finish() = 0;

  /// Returns whether a line has announced a new run since the last call.
  bool take_run_start() { return std::exchange(starts_run_, false); }

 protected:
  bool starts_run_ = false;
};

/// Returns a reader for the logs of Megatron-LM, Megatron-DeepSpeed and Megatron Bridge. `file` is
/// the log's name in error messages.
std::unique_ptr<LogReader> megatron_log_reader(const std::string& file);
std::unique_ptr<LogReader> torchtitan_log_reader();
std::unique_ptr<LogReader> trainer_log_reader();
/// Returns a reader for the Hugging Face Trainer's trainer_state.json, and for the Weights & Biases
/// summary of a Trainer run.
std::unique_ptr<LogReader> trainer_state_reader();
/// Reads LLaMA-Factory's trainer_log.jsonl.
std::unique_ptr<LogReader> llama_factory_log_reader();

/// Converts a logged size to bytes by multiplying `amount` by `unit`. Returns 0 if `amount` is
/// empty.
Bytes logged_size(std::optional<double> amount, double unit);

}  // namespace stepcast
