// With hashed routing (ECMP), the step time depends on the hash seed. Fat trees and rails use the
// expected collisions (sim/network/collisions.h). Where a seed pins the routes, a prediction
// simulates several seeds and reports the median.
#pragma once

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/engine/simulate.h"

namespace stepcast {

/// The simulated step times for several ECMP hash seeds, with their median and percentiles.
struct Draws {
  std::vector<std::pair<Seconds, int>> sorted;  ///< each time with its seed
  explicit Draws(std::vector<std::pair<Seconds, int>> values) : sorted(std::move(values)) {
    std::ranges::sort(sorted);
  }
  const std::pair<Seconds, int>& middle() const { return sorted[sorted.size() / 2]; }
  Seconds from() const { return sorted[sorted.size() / 10].first; }
  Seconds to() const { return sorted[sorted.size() - 1 - sorted.size() / 10].first; }
};

/// Simulates `job` with the expected collisions or the median seed. `first` is the fabric of
/// `topology` with seed 0.
Simulation simulate_draws(Topology topology, const Job& job, const Fabric& first,
                          const JobCosts& costs, const SimulateOptions& options);

}  // namespace stepcast
