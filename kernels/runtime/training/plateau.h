// Lowers the learning rate when the evaluation loss stops improving, like PyTorch's
// ReduceLROnPlateau [torch/optim/lr_scheduler.py].
#pragma once

#include <cstdint>
#include <limits>

namespace stepcast {

struct PlateauSettings {
  /// The number of evaluations without improvement after which the learning rate is lowered. 0
  /// disables the scheduler.
  std::int64_t patience = 0;
  double factor = 0.5;  ///< multiplies the learning rate at each decay
};

/// The state of the ReduceLROnPlateau learning rate scheduler after the evaluations so far.
struct Plateau {
  double best = std::numeric_limits<double>::infinity();
  std::int64_t waited = 0;  ///< evaluations since the last improvement or decay
  double factor = 1;        ///< current multiplier of the learning rate

  /// Records an evaluation loss. Returns true if the learning rate is lowered.
  bool add(double loss, const PlateauSettings& settings);
};

}  // namespace stepcast
