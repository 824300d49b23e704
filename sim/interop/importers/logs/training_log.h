// Reads the last run in a log of Megatron-LM, torchtitan or the Hugging Face Trainer.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/error.h"
#include "sim/base/quantity.h"
#include "sim/interop/importers/logs/logged_model.h"
#include "sim/interop/importers/logs/logged_work.h"
#include "sim/interop/importers/logs/step_series.h"
#include "sim/interop/importers/megatron/argument_table.h"

namespace stepcast {

enum class LogFormat : std::uint8_t {
  kUnknown,
  kMegatron,
  kTorchtitan,
  kTrainer,
  kProgressBar,  ///< only the bars of tqdm, as in the standard error of the Trainer
};

/// A property of a run that both its log and its scenario have.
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
  std::int64_t rank = -1;      ///< -1: unknown
  bool is_rank_local = false;  ///< whether `rank` is a node-local rank
  /// Whether the peak was logged after the first step. The optimizer allocates its state only at
  /// the end of that step.
  bool is_of_first_step = false;
};

struct TrainingLog {
  std::string file = {};
  LogFormat format = LogFormat::kUnknown;
  std::map<RunFact, LoggedFact> facts = {};
  std::string gpu = {};  ///< the GPU's name as the driver reports it; empty: not logged

  /// Seconds per step. For torchtitan, seconds per token and GPU.
  StepSeries steps = {};
  /// The number of initial reports whose times include the run's start-up and must be discarded.
  std::size_t unusable_reports = 1;
  /// For torchtitan, the tokens per step and GPU that its throughput and time stamps imply.
  StepSeries tokens_per_gpu = {};
  /// The Trainer's running time divided by its steps, with the warm-up and the checkpoints; 0: not
  /// logged.
  double whole_run_seconds_per_step = 0;
  /// The duration of the last evaluation if `whole_run_seconds_per_step` still includes the time of
  /// all evaluations; otherwise 0.
  double included_evaluation_seconds = 0;
  /// The step from which the run was resumed, as its losses show; 0: it was not, or that is
  /// unknown.
  std::int64_t resumed_at = 0;
  LoggedWork work = {};
  bool tracks_cpu_memory = false;  ///< The Trainer ran with skip_memory_metrics=False.
  LoggedMemory memory = {};

  std::optional<ArgumentTable> megatron_arguments = {};
  std::vector<std::string> megatron_command = {};  ///< the command that a script echoed, if any
  LoggedModel model = {};
  std::string rl_sign = {};            ///< the evidence that the run is RL; empty if there is none
  std::string torchtitan_config = {};  ///< the logged configuration as JSON, or empty
  /// The settings that torchtitan's messages state, by their keys in its configuration.
  std::map<std::string, std::string> torchtitan_settings = {};
  /// Whether `torchtitan_config` was built from `torchtitan_settings` because the log has no
  /// configuration.
  bool is_config_inferred = false;
  /// The Trainer's arguments that affect a step, as `--set` takes them.
  std::map<std::string, std::string> trainer_arguments = {};
  std::map<std::string, std::string> trainer_settings = {};  ///< settings stated by log messages
  bool has_stray_arguments = false;       ///< argument rows appear outside any recognized list
  std::int64_t trainable_parameters = 0;  ///< as the Trainer logs them; 0: not logged
  /// The number of samples in the Trainer's data set, and the length of the run. Each is 0 if it is
  /// unknown. Only trainer_state.json gives `total_steps`.
  std::int64_t samples = 0, total_steps = 0;
  double epochs = 0, epochs_per_step = 0;
  /// Whether a log message shows that activation checkpointing is on, regardless of the arguments.
  bool shows_checkpointing = false;
  bool has_preference_rewards = false;  ///< The Trainer's state has the metrics of DPO.
  /// Why `torchtitan_config` or `trainer_arguments` cannot be trusted. The problem has no file.
  std::optional<Problem> broken_configuration = {};
  /// Why the Trainer's batch sizes, which give the number of GPUs, are not among `facts`.
  std::optional<Problem> broken_batch_sizes = {};

  /// Records a fact that `line` states, unless `value` is 0.
  void state(RunFact fact, std::int64_t value, std::int64_t line) {
    if (value > 0) facts[fact] = {value, line};
  }
  /// Returns the value of a fact, or 0 if the log does not state it.
  std::int64_t stated(RunFact fact) const {
    return facts.contains(fact) ? facts.at(fact).value : 0;
  }
};

/// Reads a log of any length in bounded memory. Calls `progress` with the share of the file that is
/// read. The format is kUnknown if no framework's lines are among the first 256 MiB. Throws as
/// InputFile does.
TrainingLog read_training_log(const std::string& file,
                              const std::function<void(double)>& progress = {});

/// Throws Error(kUnsupported) if `log` is that of a run of reinforcement learning.
void reject_rl_log(const TrainingLog& log);

/// Returns `log` with its missing facts filled in from `other`, another record of the same run.
TrainingLog completed_log(TrainingLog log, const TrainingLog& other);

}  // namespace stepcast
