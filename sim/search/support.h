// Tells whether measured runs support a plan, and proposes plans that they would support.
#pragma once

#include <vector>

#include "sim/report/weak_grounds.h"
#include "sim/search/search.h"

namespace stepcast {

/// Returns whether a similar run has been measured. If the network or the CPU is nearly the
/// bottleneck, that run must be the user's. A calibrated cluster and stack always count.
bool is_supported(const Report& report);

/// Returns the reasons to distrust the recommended plan's prediction, or its gain over the user's.
std::vector<WeakGround> weak_grounds_of_winner(const SearchResult& result);

/// Returns the step time that the scenario's file states for its own plan, or 0.
Seconds measured_own_step(const SearchResult& result);

/// Returns `fixed` with the parallel degrees and the sharding of each of a few measured runs whose
/// workload is near that of `regime`, the nearest first. Fields that `fixed` sets stay.
std::vector<PlanPattern> measured_layouts(const Regime& regime, std::span<const Observation> own,
                                          const PlanPattern& fixed);

}  // namespace stepcast
