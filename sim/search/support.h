// Tells whether measured runs support a plan, and proposes plans that they would support.
#pragma once

#include <vector>

#include "sim/search/search.h"

namespace stepcast {

/// Returns whether a measured run is near the predicted one, and no limit is close unless that run
/// is the user's.
bool is_supported(const Report& report);

/// Returns `fixed` with the parallel degrees and the sharding of each of a few measured runs whose
/// workload is near that of `regime`, the nearest first. Fields that `fixed` sets stay.
std::vector<PlanPattern> measured_layouts(const Regime& regime, std::span<const Observation> own,
                                          const PlanPattern& fixed);

}  // namespace stepcast
