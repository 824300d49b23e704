// Training configuration around the steps: resuming, the learning rate schedule, evaluation and
// checkpointing.
//
//   options.companion = companion_of(course);       // course outlives the run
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
  std::int64_t last_step = 0;  ///< counted from the start of training, not of the run

  struct Resumed {
    Safetensors file;
    SavedProgress progress;
  };
  std::optional<Resumed> resumed = {};
  ModelLayout layout = {};  ///< set when resuming or saving

  std::string save;             ///< checkpoint file; empty: do not save
  std::int64_t save_every = 0;  ///< steps; 0: only after the last step
  Metadata metadata = {};       ///< saved in addition to the progress

  std::int64_t evaluate_every = 0;    ///< steps; 0: never
  std::int64_t evaluation_steps = 1;  ///< batches of held-out data
  const BatchSource* batches = nullptr;
  PlateauSettings plateau = {};
  Plateau before = {};  ///< state restored from the checkpoint

  /// If above 1, the disagreement between sites is computed after each step. Records have space for
  /// it if they keep channels.
  std::int64_t compared_sites = 1;
};

MakeCompanion companion_of(const TrainingConfig& course);

/// Returns the number of checkpoints and evaluations in a run of `steps` steps. The caller uses it
/// to size the buffer for their records.
std::int64_t num_status_records(const TrainingConfig& course, std::int64_t steps);

/// Returns the plateau state stored in a checkpoint's metadata.
Plateau plateau_in(const Metadata& metadata);

}  // namespace stepcast
