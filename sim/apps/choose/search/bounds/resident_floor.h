// A closed-form lower bound on the memory for the weights, gradients and optimizer state of a
// pipeline stage. It lets the search reject most plans without generating a program.
//
// Let a parameter have w bytes of weight, g bytes of gradient and o bytes of optimizer state. When
// it is sharded over d ranks, each rank stores [Rajbhandari et al. 2020, ZeRO]:
//
//   ZeRO-1: w + g + o / d      ZeRO-2: w + (g + o) / d      ZeRO-3: (w + g + o) / d
//
// Offloaded terms are 0. The sum is a lower bound because it omits the embedding, the head and all
// padding, and assumes that tensor parallelism splits every weight, even those of norms.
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
