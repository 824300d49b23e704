// Infers from the times in a trace what each op and each wait of the CPU waited for. The profiler
// records that streams wait for events, but not for which.
#pragma once

#include <vector>

#include "sim/interop/kineto/host_calls.h"

namespace stepcast {

/// Fills the `after` of the timeline's ops, and its `waits`. On entry, each op's `after[0]` is its
/// stream. `blocked` are the calls in which the CPU waited.
void infer_dependencies(RankTimeline& timeline, const HostCalls& calls,
                        const std::vector<DeviceWait>& blocked);

}  // namespace stepcast
