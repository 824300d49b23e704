// Lowers the learning rate where the loss on held-out data has stopped falling, as PyTorch's
// ReduceLROnPlateau does [torch/optim/lr_scheduler.py].
#pragma once

#include <cstdint>
#include <limits>

namespace stepcast {

struct PlateauSettings {
  std::int64_t patience = 0;  ///< evaluations without improvement before a decay; 0: never
  double factor = 0.5;        ///< multiplies the learning rate at each decay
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
