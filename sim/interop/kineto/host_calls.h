// Walks the nested events of the CPU threads, to find in which operator each kernel was launched.
#pragma once

#include <deque>
#include <vector>

#include "sim/interop/kineto/rank_timeline.h"

namespace stepcast {

/// The CPU events that enclose a kernel launch, as indices into TraceEvents::host.
struct CallContext {
  std::uint32_t cataloged = kNoIndex;   ///< the innermost operator known to operator_kernels.h
  std::uint32_t collective = kNoIndex;  ///< the event with the most facts about the collective
  bool in_optimizer = false;
};

/// A runtime call that launches work, or in a CPU trace an operator that computes.
struct HostCall {
  std::uint32_t event = 0;
  CallContext context;
};

/// The CPU-side events that the trace analysis uses. All lists of events are ordered by time.
struct HostCalls {
  std::deque<HostCall> launches;  ///< in a GPU trace, sorted by correlation ID
  std::vector<TracedStep> steps;
  std::int64_t optimizer_steps = 0;
  /// For each host event, whether it runs inside autograd's backward pass.
  std::vector<bool> is_backward;
  /// These lists cover only the threads that launch kernels.
  std::vector<HostSpan> data_loading, long_events;
  std::vector<DeviceWait> synchronizations;
  std::vector<Micros> stream_waits;
  /// For a CPU-only trace, the indices of the events that call collectives, and of the events that
  /// perform their transfers.
  std::vector<std::uint32_t> collective_calls, transfers;
};

/// The minimum duration of an event in HostCalls::long_events.
inline constexpr Micros kLongEvent = 500;

/// Sorts `trace.host` by thread and time, and collects its calls.
HostCalls find_host_calls(TraceEvents& trace, bool on_cpu);

}  // namespace stepcast
