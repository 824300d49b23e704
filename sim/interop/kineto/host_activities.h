// Classifies the CPU's time between launches: data loading, stalls and launch-bound stretches.
#pragma once

#include "sim/interop/kineto/host_calls.h"

namespace stepcast {

/// Fills in `timeline.spans`, `timeline.launching` and the `launch_bound` flag of each op. Call
/// infer_dependencies() first.
void classify_host_time(RankTimeline& timeline, const HostCalls& calls);

}  // namespace stepcast
