// Classifies the CPU time between kernel launches in a profiler trace as data loading, a stall, or
// a period in which launch overhead is the bottleneck.
#pragma once

#include "sim/apps/interop/kineto/host_calls.h"

namespace stepcast {

/// Classifies a rank's CPU time into `timeline.spans`, and stores the time spent on launching work
/// in `timeline.launching`. Also marks an op as `launch_bound` if it runs in a period when the GPU
/// waits for launches. Call infer_dependencies() first.
void classify_host_time(RankTimeline& timeline, const HostCalls& calls);

}  // namespace stepcast
