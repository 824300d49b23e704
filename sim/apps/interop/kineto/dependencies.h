// Infers from a trace's timestamps which earlier ops each device op and each CPU wait depended on.
// The profiler records that a stream waits for an event, but not for which event.
#pragma once

#include <vector>

#include "sim/apps/interop/kineto/host_calls.h"

namespace stepcast {

/// Infers the ops for which each GPU op of `timeline` waited (DeviceOp::after), and the intervals
/// in which the CPU waited for the GPU (`timeline.waits`). On entry, each op's `after[0]` must hold
/// the ID of its stream. `blocked` lists the blocking CPU calls that the trace recorded.
void infer_dependencies(RankTimeline& timeline, const HostCalls& calls,
                        const std::vector<DeviceWait>& blocked);

}  // namespace stepcast
