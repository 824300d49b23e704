// Simulates a step on a network with ECMP routing, where the step time depends on the hash seed.
// Fat trees and rail networks are simulated with the expected number of hash collisions
// (sim/network/collisions.h). If routes are instead chosen with a concrete seed, as they are at
// message fidelity, several seeds are simulated and the median is reported.
#pragma once

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/engine/simulate.h"

namespace stepcast {

/// The simulated step times for several ECMP hash seeds, with their median and percentiles.
struct Draws {
  std::vector<std::pair<Seconds, int>> sorted;  ///< (step time, seed) pairs, fastest first
  explicit Draws(std::vector<std::pair<Seconds, int>> values) : sorted(std::move(values)) {
    std::ranges::sort(sorted);
  }
  const std::pair<Seconds, int>& middle() const { return sorted[sorted.size() / 2]; }
  Seconds from() const { return sorted[sorted.size() / 10].first; }
  Seconds to() const { return sorted[sorted.size() - 1 - sorted.size() / 10].first; }
};

/// Simulates `job` on `topology`. If the routes depend on an ECMP seed, tries several seeds and
/// returns the simulation with the median step time. `first` must be the Fabric built from
/// `topology` with seed 0.
Simulation simulate_draws(Topology topology, const Job& job, const Fabric& first,
                          const JobCosts& costs, const SimulateOptions& options);

}  // namespace stepcast
