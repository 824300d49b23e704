#include "sim/apps/interop/importers/run_folders.h"

#include <filesystem>
#include <utility>

#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"
#include "sim/apps/interop/importers/foreign_programs.h"
#include "sim/apps/interop/importers/recognise.h"
#include "sim/apps/interop/importers/trainer_runs/output_folder.h"
#include "sim/apps/interop/importers/trainer_runs/swift_folder.h"
#include "sim/apps/interop/importers/trainer_runs/training_command.h"
#include "sim/base/file_io.h"

namespace stepcast {
namespace {

void add_folder_log(const std::string& file, const ReadLog& read_log, RunInput& input) {
  if (!file.empty()) input.add_log(read_log(file));
}

/// Throws if ms-swift's saved arguments in `file` select an RL method. An empty path is ignored.
void reject_swift_rl(const std::string& file) {
  if (file.empty()) return;
  const std::string text = read_text_file(file, kMaxRunFileBytes);
  for (const std::string& method : split_at(kRlMethods, " "))
    if (text.find("\"rlhf_type\": \"" + method + '"') != std::string::npos)
      reject_rl_log({.file = file, .rl_sign = "rlhf_type = " + method});
}

/// Reads the Weights & Biases summary `file`, and subtracts the evaluation time from its mean step
/// time. If the frequency of evaluations is unknown, the step time cannot be corrected and is set
/// to 0.
TrainingLog summary_of_wandb_run(const std::string& file, WandbRun& run, const ReadLog& read_log) {
  TrainingLog log = read_log(file);
  if (log.included_evaluation_seconds == 0) return log;
  Config& config = run.config;
  const std::string strategy = config.word(config.first_of("eval_strategy evaluation_strategy"));
  const double interval = config.number("eval_steps", 0);
  double per_step = 0;  // evaluations per training step
  if (strategy == "steps" && interval >= 1)
    per_step = 1 / interval;
  else if (strategy == "epoch")
    per_step = log.epochs_per_step;
  double& seconds = log.whole_run_seconds_per_step;
  seconds = per_step == 0 && strategy != "no"
                ? 0
                : std::max(seconds - per_step * log.included_evaluation_seconds, 0.0);
  return log;
}

void recognize_wandb_run(const std::string& folder, const ReadLog& read_log, RunInput& input) {
  WandbRun run = read_wandb_run(folder);
  const bool is_megatron = std::ranges::any_of(run.command, [](const std::string& word) {
    return is_listed(word, "--num-layers --num_layers --num-layers=* --num_layers=*");
  });
  if (!is_megatron && !run.has_trainer_arguments() && !starts_fine_tuning(run.script()))
    throw Error(
        ErrorKind::kInput,
        {{.file = folder,
          .message = "is a run of Weights & Biases with neither the flags of Megatron-LM nor the "
                     "Trainer's arguments in config.yaml; run `stepcast import auto FILE --log " +
                     folder + "/output.log` with the run's configuration. " +
                     std::string(kCaptureAdvice)}});
  input.given_log = {.file = folder, .gpu = run.gpu};
  if (const std::string file = run.file("wandb-summary.json"); !is_megatron && !file.empty())
    input.add_log(summary_of_wandb_run(file, run, read_log));
  add_folder_log(run.file("output.log"), read_log, input);
  input.format = is_megatron ? "megatron-lm" : kOutputFolderFormat;
  if (is_megatron) input.command = run.command;
  if (run.is_gpu_count_assumed)
    input.machine_gpus = run.num_gpus;
  else
    input.given_log->state(RunFact::kGpus, run.num_gpus, 0);
}

}  // namespace

bool is_run_folder(const std::string& path) {
  std::error_code failed;
  return std::filesystem::is_directory(path, failed) &&
         (!wandb_files_folder(path).empty() || !find_swift_arguments(path).empty() ||
          !find_output_file(path, "trainer_state.json").empty() ||
          !find_output_file(path, "trainer_log.jsonl").empty());
}

void recognize_run_folder(RunInput& input, const ReadLog& read_log) {
  if (const std::string folder = wandb_files_folder(input.file); !folder.empty())
    return recognize_wandb_run(folder, read_log, input);
  if (const std::string last = last_swift_version(input.file);
      !last.empty() && !is_run_folder(input.file)) {
    input.file = last;
    input.assumed.push_back(
        assumption_note("selected_run", "the last run is meant, " + last, {{"run", last}}));
  }
  const std::string path = input.file;
  input.format = kOutputFolderFormat;
  // Read the files from the least to the most precise, because values from later files take
  // precedence.
  for (const char* name : {"all_results.json", "train_results.json", "trainer_state.json",
                           "trainer_log.jsonl", "logging.jsonl"})
    add_folder_log(find_output_file(path, name), read_log, input);
  if (const std::string file = find_output_file(path, "README.md"); !file.empty()) {
    const TrainingLog card = read_model_card(file);
    reject_rl_log(card);
    if (input.given_log) input.given_log = completed_log(std::move(*input.given_log), card);
  }
  reject_swift_rl(find_output_file(path, "args.json"));
  if (const std::string file = find_swift_arguments(path); !file.empty()) {
    // The folder records the whole configuration, as a log that prints its arguments does.
    input.own_log = std::exchange(input.given_log, std::nullopt);
    if (input.own_log) state_swift_arguments(file, *input.own_log);
    return;
  }
  if (!find_output_file(path, "training_args.bin").empty() || !input.further_files.empty()) return;
  if (const std::string file = find_saved_configuration(path); !file.empty()) {
    input.file = file;
    input.format = format_of(read_text_file(file, kMaxRunFileBytes), file);
    input.assumed.push_back(assumption_note(
        "configuration_file", file + " is the configuration of this run", {{"file", file}}));
  }
}

}  // namespace stepcast
