// Reads the last run in a log: the times of any program, and the configuration of Megatron-LM,
// torchtitan or the Hugging Face Trainer.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/importers/logs/logged_model.h"
#include "sim/apps/interop/importers/megatron/argument_table.h"
#include "sim/apps/interop/importers/versions/package_versions.h"
#include "sim/base/error.h"
#include "sim/base/quantity.h"

namespace stepcast {

struct LoggedTimes;

enum class LogFormat : std::uint8_t {
  kUnknown,
  kMegatron,
  kTorchtitan,
  kTrainer,
  kProgressBar,  ///< only tqdm progress bars, as in the Trainer's stderr
};

/// A numeric property of a run that can be compared between its log and its scenario.
enum class RunFact : std::uint8_t {
  kGpus,
  kDataParallel,
  kTensorParallel,
  kPipelineParallel,
  kContextParallel,
  kGlobalBatch,
  kMicroBatch,
  kSeqLen,
  kLayers,
  kHiddenSize,
  kParameters,
  kPipelineStages,  ///< including virtual stages
};

struct LoggedFact {
  std::int64_t value = 0;
  std::int64_t line = 0;
};

/// The peak memory of the most loaded rank among those in the log. A size is zero if not logged.
struct LoggedMemory {
  Bytes allocated{0}, reserved{0};
  std::int64_t rank = -1;      ///< the rank that reached this peak; -1 if unknown
  bool is_rank_local = false;  ///< whether `rank` is a node-local rank
  /// Whether the peak covers only the first training step. Such a peak may be too low, because the
  /// optimizer allocates its state only at the end of that step.
  bool is_of_first_step = false;
};

struct TrainingLog {
  std::string file = {};
  LogFormat format = LogFormat::kUnknown;
  std::map<RunFact, LoggedFact> facts = {};
  std::string gpu = {};  ///< the GPU's name as the driver reports it; empty: not logged

  /// The fields that may time the steps (timings/times_recorder.h); null if no file was read.
  std::shared_ptr<const LoggedTimes> times = {};
  bool has_steps = false;  ///< whether `times` has any report of a training step
  std::int64_t ramped_batch =
      0;  ///< the global batch size of Megatron's last iteration; 0: not logged
  std::int64_t announced_steps = 0;  ///< the Trainer's "Total optimization steps"; 0: not logged
  /// The Trainer's total runtime divided by its number of steps, including warm-up and checkpoint
  /// saves; 0 if not logged.
  double whole_run_seconds_per_step = 0;
  /// The duration of the last evaluation, from which the caller can estimate the evaluation time
  /// that `whole_run_seconds_per_step` includes. It is 0 if there is no evaluation time left to
  /// subtract.
  double included_evaluation_seconds = 0;
  /// The step at which the run was resumed, inferred from its losses. It is 0 if the run is not
  /// known to have been resumed.
  std::int64_t resumed_at = 0;
  LoggedWork work = {};
  bool tracks_cpu_memory = false;  ///< The Trainer ran with skip_memory_metrics=False.
  LoggedMemory memory = {};

  std::optional<ArgumentTable> megatron_arguments = {};
  std::vector<std::string> megatron_command = {};  ///< the command that a script echoed, if any
  LoggedModel model = {};
  PackageVersions versions = {};
  /// The name of a logged metric or argument that shows that the run is reinforcement learning;
  /// empty if there is none.
  std::string rl_sign = {};
  std::string torchtitan_config = {};  ///< the logged configuration as JSON, or empty
  /// The settings found in torchtitan's start-up messages, as a map from configuration key to
  /// value.
  std::map<std::string, std::string> torchtitan_settings = {};
  /// Whether `torchtitan_config` was built from `torchtitan_settings` because the log has no
  /// configuration.
  bool is_config_inferred = false;
  /// The Trainer arguments that affect a training step, as the key-value pairs that the `--set`
  /// option accepts.
  std::map<std::string, std::string> trainer_arguments = {};
  /// The Trainer settings that other log messages reveal, outside the printed list of arguments.
  std::map<std::string, std::string> trainer_settings = {};
  /// Whether the log has lines that look like Trainer arguments, such as
  /// "gradient_checkpointing=...", although no list of arguments could be parsed.
  bool has_stray_arguments = false;
  std::int64_t trainable_parameters = 0;  ///< as the Trainer logs them; 0: not logged
  /// The number of samples in the Trainer's data set, and the length of the run in steps and
  /// epochs. Each is 0 if unknown. Only trainer_state.json provides `total_steps`.
  std::int64_t samples = 0, total_steps = 0;
  double epochs = 0, epochs_per_step = 0;
  /// Whether a log message shows that activation checkpointing is on, regardless of the arguments.
  bool shows_checkpointing = false;
  bool has_preference_rewards = false;  ///< whether trainer_state.json has DPO reward metrics
  /// Set if the text of `torchtitan_config` or `trainer_arguments` is truncated or corrupted in the
  /// log. The problem's `file` is left empty.
  std::optional<Problem> broken_configuration = {};
  /// Set if the Trainer's batch size lines are truncated or corrupted. `facts` then lacks the batch
  /// sizes, and the number of GPUs cannot be derived from them.
  std::optional<Problem> broken_batch_sizes = {};

  /// Records the value of `fact` and the number of the log line that reports it. Does nothing if
  /// `value` is 0.
  void state(RunFact fact, std::int64_t value, std::int64_t line) {
    if (value > 0) facts[fact] = {value, line};
  }
  /// Returns the value of a fact, or 0 if the log does not state it.
  std::int64_t stated(RunFact fact) const {
    return facts.contains(fact) ? facts.at(fact).value : 0;
  }
};

/// Reads a log, a table or an event file of any length in bounded memory. Calls `progress` with the
/// fraction of the file read so far. The result's format is kUnknown if no framework is recognized
/// in the first 256 MiB. Throws the same errors as InputFile.
TrainingLog read_training_log(const std::string& file,
                              const std::function<void(double)>& progress = {});

/// Reads the TensorBoard event files of one run in the order of their dates. `files` must not be
/// empty.
TrainingLog read_event_files(std::span<const std::string> files);

/// Throws Error(kUnsupported) if `log` comes from a reinforcement learning run.
void reject_rl_log(const TrainingLog& log);

/// Returns `log` with its missing facts filled in from `other`, another record of the same run.
TrainingLog completed_log(TrainingLog log, const TrainingLog& other);

}  // namespace stepcast
