// Options of `stepcast live` for resuming, the learning rate schedule, evaluation and checkpoints.
#pragma once

#include <cstdint>
#include <string>

#include "kernels/runtime/training/training_config.h"
#include "sim/stepcast.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

struct TrainingOptions {
  std::string resume, save;
  std::int64_t save_every = 0;
  RateSettings rate = {};
  std::int64_t evaluate_every = 0, evaluation_steps = 1, patience = 0;
};

/// Adds the options for checkpoints, the learning rate schedule and evaluation to `options`. They
/// cannot be combined with the option `compare`, which must already be in `options`.
void add_training_options(Options& options, TrainingOptions& arguments, const Option& compare);

/// Builds the configuration for training `steps` steps from the command-line arguments. When
/// resuming, sets the data seed `seed` to the checkpoint's, unless `given` indicates that the user
/// specified a seed. Throws Error if the checkpoint is unreadable, is not an fp32 safetensors file,
/// or lacks required tensors.
TrainingConfig training_config_of(const TrainingOptions& arguments, const Scenario& scenario,
                                  const Job& job, std::int64_t steps, std::uint64_t& seed,
                                  bool given);

/// Returns, as text, the learning rate, checkpoint and evaluation settings on which all ranks must
/// agree.
std::string training_config_text(const TrainingConfig& config);

}  // namespace stepcast::cli
