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

  /// Returns the bytes that a rank holds at least for the transformer layers of its stage. `layers`
  /// has their number for each kind of module of parts_of().
  double bytes(const Plan& plan, std::span<const double> layers) const;

 private:
  struct Parameters {
    double dense = 0, experts = 0;
  };

  std::vector<Parameters> kinds_;
  double weight_ = 0, gradient_ = 0, optimizer_ = 0;  // bytes per parameter
};

}  // namespace stepcast
