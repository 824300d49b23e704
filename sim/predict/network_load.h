// Finds the network bottlenecks of a step: the peak demand on each link, and the time lost at each
// network tier.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"

namespace stepcast {

struct LevelLoad {
  std::string place;  ///< the network tier, such as "nic" or "leaf" (see place_of())
  /// The highest demand / capacity of any link in the tier; 0 for intra-node tiers.
  double peak = 0;
  /// The step time saved by giving this tier unlimited bandwidth when all tiers above it are
  /// already unlimited. With this definition, the values of all tiers can be summed.
  Seconds lost;
};

struct NetworkLoad {
  /// The highest bandwidth that concurrent transfers demand of each link, as a multiple of its
  /// capacity (find_peak_demand()). It is indexed like the links of build_fabric().
  std::vector<double> peak_of_link;
  std::vector<LevelLoad> levels;  ///< the tiers that carry traffic, from the GPUs outward
};

/// Computes the network load of `job`, which takes an extra simulation for each network tier.
/// `report` must be the prediction of `job`, and `options` the options used for that prediction.
NetworkLoad network_load(const Scenario& scenario, const Job& job, const Report& report,
                         SimulateOptions options);

}  // namespace stepcast
