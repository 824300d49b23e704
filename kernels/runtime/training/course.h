// The course of a training around its steps: where it begins, how fast it learns, when it is
// evaluated, and when the model is saved.
//
//   options.companion = companion_of(course);       // course outlives the run
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "kernels/runtime/live/batch_source.h"
#include "kernels/runtime/live/step_companion.h"
#include "kernels/runtime/training/learning_rate.h"
#include "kernels/runtime/training/plateau.h"
#include "kernels/runtime/training/saved_model.h"

namespace stepcast {

struct TrainingCourse {
  RateSettings rate = {};
  std::int64_t last_step = 0;  ///< counted from the begin of the training, not of the run

  struct Resumed {
    Safetensors file;
    SavedProgress progress;
  };
  std::optional<Resumed> resumed = {};
  ModelLayout layout = {};  ///< where something is resumed or saved

  std::string save;             ///< file of the model; empty: it is not saved
  std::int64_t save_every = 0;  ///< steps; 0: behind the last one alone
  Metadata metadata = {};       ///< beside how far it is

  std::int64_t evaluate_every = 0;    ///< steps; 0: never
  std::int64_t evaluation_steps = 1;  ///< batches of held-out data
  const BatchSource* batches = nullptr;
  PlateauSettings plateau = {};
  Plateau before = {};  ///< what a resumed training had seen

  /// With more than one, each step is followed by their disagreement, for which records have room
  /// where they keep channels.
  std::int64_t compared_sites = 1;
};

MakeCompanion companion_of(const TrainingCourse& course);

/// Times that a run of so many steps saves the model or evaluates it: for the room to tell of it.
std::int64_t tellings(const TrainingCourse& course, std::int64_t steps);

/// What a saved model says of earlier evaluations.
Plateau plateau_in(const Metadata& metadata);

}  // namespace stepcast
