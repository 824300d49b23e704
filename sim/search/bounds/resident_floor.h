// A closed-form lower bound on the weights, gradients and optimizer state of a pipeline stage. It
// rejects most plans before anything is lowered.
#pragma once

#include <span>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

class ResidentFloor {
 public:
  explicit ResidentFloor(const Scenario& scenario);

  /// Returns a lower bound on the bytes of weights, gradients and optimizer state that a rank holds
  /// for the transformer layers of its pipeline stage. `layers` gives the stage's number of layers
  /// of each configuration, indexed like the `kinds` of parts_of().
  double bytes(const Plan& plan, std::span<const double> layers) const;

 private:
  struct Parameters {
    double dense = 0, experts = 0;
  };

  std::vector<Parameters> kinds_;
  double weight_ = 0, gradient_ = 0, optimizer_ = 0;  // bytes per parameter
};

}  // namespace stepcast
