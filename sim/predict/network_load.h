// Where the network limits a step: the peak demand on each link, and the time lost at each level.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"

namespace stepcast {

struct LevelLoad {
  std::string place;  ///< the network tier, as place_of() names it: "nic", "leaf"
  double peak = 0;    ///< the highest demand on one of its links; 0 inside nodes
  /// The time that the step saves if this tier has unlimited bandwidth, in addition to the tiers
  /// above it. The times of all tiers can be summed.
  Seconds lost;
};

struct NetworkLoad {
  /// The peak demand on each link of build_fabric(), as a multiple of its capacity
  /// (find_peak_demand()).
  std::vector<double> peak_of_link;
  std::vector<LevelLoad> levels;  ///< the tiers that carry traffic, from the GPUs outward
};

/// Simulates the step once more for each level. `report` is the prediction of `job`, and `options`
/// are those that it was made with.
NetworkLoad network_load(const Scenario& scenario, const Job& job, const Report& report,
                         SimulateOptions options);

}  // namespace stepcast
