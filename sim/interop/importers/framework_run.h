// A training run as described by a framework's files, before conversion to a scenario.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/importers/field_sources.h"
#include "sim/interop/importers/logs/logged_model.h"
#include "sim/interop/importers/logs/logged_work.h"
#include "sim/interop/importers/unknown_settings.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct FrameworkRun {
  Model model;
  std::string shipped_model;  ///< name of a shipped model, used instead of `model`
  Plan plan;
  Training training;
  std::string stack;  ///< name of stepcast's description of that framework
  /// The kernel launch mode, spelled as in the files that describe training software (stack files).
  /// If it is empty, the default of `stack` applies.
  std::string launch;
  /// On/off options of the training software `stack`, as pairs of JSON key and value.
  std::vector<std::pair<std::string, bool>> switches;
  /// The stack's options that take named values, followed by overrides of its traits, as pairs of
  /// JSON key and value.
  std::vector<std::pair<std::string, std::string>> choices;
  std::vector<std::pair<std::string, bool>> traits;
  std::vector<std::pair<std::string, std::int64_t>> integer_traits;
  double samples = 0;  ///< samples per epoch; 0 if the length of the run is unknown
  double epochs = 1;
  bool has_only_mean_length =
      false;  ///< The longest samples, which decide the memory, are unknown.
  /// The command-line options with which the user can replace guessed values that affect the step
  /// time.
  std::vector<std::string> guessed;
  std::int64_t num_gpus = 0;          ///< 0 if the files do not specify it
  std::vector<Problem> gpu_problems;  ///< why a launch script does not determine `num_gpus`
  /// Microbatches per replica. If training.global_batch_size is 0, it is derived from this and the
  /// number of GPUs.
  std::int64_t microbatches = 1;
  std::int64_t shard_groups = 1;  ///< number of FSDP shard groups; above 1 means HSDP
  /// The assumptions that the import made where the framework's config files give no value, one
  /// sentence each.
  std::vector<Note> assumed;
  /// The settings in the framework's config files that the prediction ignores, one sentence each.
  std::vector<std::string> left_out;
  /// The settings that the reader neither used nor knows to be harmless.
  std::vector<UnknownSetting> unknown;
  Published measured;  ///< figures from the run's log; absent if its `source` is empty
  /// The framework setting that each scenario field came from, so that errors can name it.
  std::vector<FieldSource> sources;
};

/// Import options: what the user specifies in addition to a framework's config files.
struct FrameworkOptions {
  std::string name = {};         ///< name of the scenario
  std::string topology = {};     ///< a shipped name or a path
  std::int64_t num_gpus = 0;     ///< 0: taken from the files
  std::string model = {};        ///< a shipped name or a path; empty: taken from the files
  std::int64_t seq_len = 0;      ///< 0: taken from the files
  std::int64_t samples = 0;      ///< size of a fine-tuning run's data set; 0: not known
  std::int64_t mean_length = 0;  ///< mean tokens of its samples; 0: not known
  std::int64_t length_sd = -1;   ///< standard deviation of their lengths; -1: not known
  std::string lengths = {};      ///< a data set, or a file of lengths; empty: the files' data set
  std::string tokenizer = {};    ///< a tokenizer.json for the data set; empty: the model's
  /// The data set's size according to the log, which counts packed sequences as samples; 0: not
  /// known.
  std::int64_t logged_samples = 0;
  LoggedWork logged_work = {};
  LoggedModel logged_model = {};
  std::vector<std::string> accepted = {};  ///< unknown settings to ignore, or "all"
  /// Where models are found by name. If it is null, a reader skips what needs the model's sizes.
  const Library* library = nullptr;
};

/// Selects unfused attention for a run in 32 bits whose files have not chosen the kernel.
void choose_attention_for_precision(FrameworkRun& run);

/// Returns the scenario JSON of an imported training job, with dp derived from the number of GPUs.
/// Throws Error(kUsage) if neither argument gives that number, Error(kInfeasible) if the parallel
/// degrees don't divide it, and Error(kUnsupported) for unknown settings that are not accepted.
std::string scenario_text(FrameworkRun run, const FrameworkOptions& options);

}  // namespace stepcast
