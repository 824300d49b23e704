// Resolves "recompute": "to_fit" to the smallest number of layers that must be recomputed.
#pragma once

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns `plan`, which must be feasible for the scenario, with "to_fit" resolved: it recomputes
/// the fewest leading layers of every virtual pipeline stage for which all ranks stay within the
/// budget or their device memory, or all layers if no number fits. Other plans are returned
/// unchanged.
Plan with_least_recompute(const Scenario& scenario, Plan plan);

}  // namespace stepcast
