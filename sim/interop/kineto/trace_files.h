// Finds the profiler traces that a path stands for, and streams them.
#pragma once

#include <functional>
#include <string>

#include "sim/interop/kineto/trace_events.h"

namespace stepcast {

/// A progress callback that receives the name of the current trace and the number of decompressed
/// bytes read so far.
using ReadProgress = std::function<void(const std::string& file, std::uint64_t bytes)>;

/// Calls `take` with each trace at `path`: a trace, or an archive or folder of files that end in
/// .json. Any of them may be compressed. Throws as read_trace_events() and InputFile do, and
/// Error(kInput) if there is no trace.
void read_traces(const std::string& path, const std::function<void(TraceEvents)>& take,
                 const ReadProgress& progress = {});

}  // namespace stepcast
