// Lowers the learning rate where the loss on held-out data has stopped falling, as PyTorch's
// ReduceLROnPlateau does [torch/optim/lr_scheduler.py].
#pragma once

#include <cstdint>
#include <limits>

namespace stepcast {

struct PlateauSettings {
  std::int64_t patience =
      0;                ///< evaluations without a better loss, and then it is lowered; 0: never
  double factor = 0.5;  ///< by which
};

/// What is known of the evaluations so far.
struct Plateau {
  double best = std::numeric_limits<double>::infinity();
  std::int64_t waited = 0;  ///< evaluations since then
  double factor = 1;        ///< of the learning rate

  /// True where the rate is lowered.
  bool add(double loss, const PlateauSettings& settings);
};

}  // namespace stepcast
