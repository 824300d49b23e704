// Finds and reads the PyTorch profiler traces in a file, an archive or a folder.
#pragma once

#include <functional>
#include <string>

#include "sim/apps/interop/kineto/trace_events.h"

namespace stepcast {

/// A progress callback that receives the name of the current trace and the number of decompressed
/// bytes read so far.
using ReadProgress = std::function<void(const std::string& file, std::uint64_t bytes)>;

/// Calls `take` with each trace at `path`, which is a trace file, or an archive or folder of .json
/// traces. Files and archives may be compressed. Throws the errors of read_trace_events() and
/// InputFile, and Error(kInput) if no trace is found.
void read_traces(const std::string& path, const std::function<void(TraceEvents)>& take,
                 const ReadProgress& progress = {});

}  // namespace stepcast
