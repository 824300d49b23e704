// Classifies the CPU's time between launches: data loading, stalls and launch-bound stretches.
#pragma once

#include "sim/interop/kineto/host_calls.h"

namespace stepcast {

/// Fills the timeline's `spans` and `launching`, and its ops' `launch_bound`. The dependencies
/// must have been inferred.
void classify_host_time(RankTimeline& timeline, const HostCalls& calls);

}  // namespace stepcast
