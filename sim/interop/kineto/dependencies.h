// Infers from a trace's timestamps which earlier ops each device op and each CPU wait depended on.
// The profiler records that a stream waits for an event, but not for which event.
#pragma once

#include <vector>

#include "sim/interop/kineto/host_calls.h"

namespace stepcast {

/// Fills the `after` of the timeline's ops, and its `waits`. On entry, each op's `after[0]` is its
/// stream. `blocked` are the calls in which the CPU waited.
void infer_dependencies(RankTimeline& timeline, const HostCalls& calls,
                        const std::vector<DeviceWait>& blocked);

}  // namespace stepcast
