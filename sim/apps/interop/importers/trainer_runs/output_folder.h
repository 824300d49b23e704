// Imports a run from the Hugging Face Trainer's output_dir, or from one checkpoint folder in it,
// with its model card and its Weights & Biases folder.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/interop/importers/config.h"
#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/apps/interop/importers/trainer_runs/described_run.h"

namespace stepcast {

// Reads the folder that Weights & Biases keeps for one run.

struct WandbRun {
  std::string folder;                ///< the folder that contains wandb-metadata.json
  std::vector<std::string> command;  ///< the program and its arguments
  std::string gpu;                   ///< the GPU's name; empty: not recorded
  std::int64_t num_gpus = 0;         ///< 0: not recorded
  bool is_gpu_count_assumed =
      true;       ///< `num_gpus` counts the installed GPUs; the run may have used fewer.
  Config config;  ///< the settings of config.yaml, if there is one

  bool has_trainer_arguments() const {
    return config.peek("per_device_train_batch_size") != nullptr;
  }
  /// Returns `command` as a launch script.
  std::string script() const;
  /// Returns the path of a file of the run, or "" if it is absent.
  std::string file(const char* name) const;
};

/// Returns the folder with wandb-metadata.json if `path` is that file, its folder, or the run's
/// folder above that. Otherwise returns "".
std::string wandb_files_folder(const std::string& path);

/// Reads the Weights & Biases run in `folder`. Throws Error(kInput) if a file is malformed.
WandbRun read_wandb_run(const std::string& folder);

/// Reads the batch sizes and the number of GPUs from the model card `file` into a TrainingLog. The
/// result's format is kUnknown if the file does not list the Trainer's hyperparameters.
TrainingLog read_model_card(const std::string& file);

struct CardModel {
  std::string base_model = {};      ///< empty if the card names no base model
  bool trains_all_weights = false;  ///< true only if the card is tagged as full fine-tuning
};

/// Reads the JSON or YAML file `path` that a run has saved.
Config saved_settings(const std::string& path);

/// Returns whether `path` may be output of the Hugging Face Trainer: any folder, or a file such as
/// trainer_state.json or training_args.bin.
bool is_trainer_output(const std::string& path);

/// Returns the path of the file `name` in an output folder, or else in its last checkpoint. `path`
/// is the folder or a file in it. adapter_config.json and training_args.bin, which are saved with
/// the weights, are also found if exactly one other subfolder has them. Returns "" if the file is
/// not found.
std::string find_output_file(const std::string& path, const std::string& name);

/// Returns the path of the run's YAML configuration in an output folder (`path` is the folder or a
/// file in it). This is the file that LLaMA-Factory's web interface saves, or the folder's only
/// YAML file in a fine-tuning format. Returns "" if there is no such file.
std::string find_saved_configuration(const std::string& path);

/// Builds a run description from the Trainer arguments recorded in the Weights & Biases run
/// `wandb`.
DescribedRun read_wandb_arguments(WandbRun wandb);

/// Builds a run description from the output folder's training_args.bin and its adapter_config.json
/// or config.json. If training_args.bin is missing, the batch sizes come from `log`, which may be
/// null. The run is then assumed to use `num_gpus` GPUs, or one node if `num_gpus` is 0. Throws
/// Error(kInput) if the folder has none of these files and there is no log.
DescribedRun read_output_folder(const std::string& path, const TrainingLog* log,
                                std::int64_t num_gpus, const Topology& topology);

}  // namespace stepcast
