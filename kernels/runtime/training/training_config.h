// Configures what a live training run does between steps: resuming from a checkpoint, scheduling
// the learning rate, evaluating and saving checkpoints. Usage:
//
//   options.make_hook = training_hook(config);  // config must outlive the run
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "kernels/runtime/live/batch_source.h"
#include "kernels/runtime/live/step_hook.h"
#include "kernels/runtime/training/learning_rate.h"
#include "kernels/runtime/training/plateau.h"
#include "kernels/runtime/training/saved_model.h"

namespace stepcast {

struct TrainingConfig {
  RateSettings rate = {};
  /// The number of the final training step. In a resumed run, the numbering includes the steps
  /// before the checkpoint.
  std::int64_t last_step = 0;

  struct Resumed {
    Safetensors file;
    SavedProgress progress;
  };
  std::optional<Resumed> resumed = {};
  ModelLayout layout = {};  ///< the checkpoint's tensors; set when resuming or saving

  std::string save;             ///< path of the checkpoint to write; empty: do not save
  std::int64_t save_every = 0;  ///< steps between checkpoints; 0: only after the last step
  Metadata metadata = {};       ///< checkpoint metadata besides the training progress

  std::int64_t evaluate_every = 0;    ///< steps between evaluations; 0: never evaluate
  std::int64_t evaluation_steps = 1;  ///< batches of held-out data per evaluation
  const BatchSource* batches = nullptr;
  PlateauSettings plateau = {};
  Plateau before = {};  ///< ReduceLROnPlateau state restored from the checkpoint

  /// The number of sites: groups of data-parallel replicas that synchronize only periodically. With
  /// more than one site, the drift between the sites' weights is recorded after each step.
  /// LiveOptions::keeps_channels must then be set, because it reserves the buffer space for these
  /// records.
  std::int64_t compared_sites = 1;
};

MakeStepHook training_hook(const TrainingConfig& config);

/// Returns an upper bound on the number of checkpoints and evaluations in `steps` training steps.
/// The caller uses it to size the buffer in which a rank reports their results.
std::int64_t num_status_records(const TrainingConfig& config, std::int64_t steps);

/// Returns the state of the ReduceLROnPlateau scheduler that a checkpoint's metadata stores.
Plateau plateau_in(const Metadata& metadata);

}  // namespace stepcast
