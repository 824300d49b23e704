// Imports the folder that the Trainer writes: its output_dir, or one checkpoint in it.
#pragma once

#include "sim/interop/importers/logs/training_log.h"
#include "sim/interop/importers/trainer_runs/described_run.h"
#include "sim/interop/importers/trainer_runs/wandb_folder.h"

namespace stepcast {

/// Returns whether `path` is a folder, or a file that only the Trainer's output folder has.
bool is_trainer_output(const std::string& path);

/// Returns the path of the file `name` in an output folder, or else in its last checkpoint. `path`
/// is the folder or a file in it. A file that is saved with the weights may also be in one other
/// subfolder. Returns "" if the file is absent.
std::string find_output_file(const std::string& path, const std::string& name);

/// Returns the only YAML file of a fine-tuning framework in the output folder (`path` is the folder
/// or a file in it), or the one that LLaMA-Factory's web interface saves. Returns "" if there is
/// none.
std::string find_saved_configuration(const std::string& path);

/// Returns the run whose Trainer has recorded its arguments with Weights & Biases.
DescribedRun read_wandb_arguments(WandbRun wandb);

/// Returns the run that training_args.bin, and adapter_config.json or config.json describe. Without
/// training_args.bin, the batch sizes come from `log`, which may be null, on `num_gpus` GPUs or, if
/// that is 0, on one node. Throws Error(kInput) if the folder has none of these files and there is
/// no log.
DescribedRun read_output_folder(const std::string& path, const TrainingLog* log,
                                std::int64_t num_gpus, const Topology& topology);

}  // namespace stepcast
