// Reads the folder that Weights & Biases keeps for one run.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/interop/importers/config.h"

namespace stepcast {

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

}  // namespace stepcast
