// Walks the nested events of the CPU threads, to find in which operator each kernel was launched.
#pragma once

#include <deque>
#include <vector>

#include "sim/interop/kineto/rank_timeline.h"

namespace stepcast {

/// The indices are those of TraceEvents::host.
struct CallContext {
  std::uint32_t cataloged = kNoIndex;   ///< the innermost cataloged operator
  std::uint32_t collective = kNoIndex;  ///< the event with the most facts about the collective
  bool in_optimizer = false;
};

/// A runtime call that launches work, or in a CPU trace an operator that computes.
struct HostCall {
  std::uint32_t event = 0;
  CallContext context;
};

/// What the analysis needs of the CPU threads. All lists of events are ordered by time.
struct HostCalls {
  std::deque<HostCall> launches;  ///< with a GPU, ordered by correlation
  std::vector<TracedStep> steps;
  std::int64_t optimizer_steps = 0;
  /// By event, whether autograd runs it.
  std::vector<bool> is_backward;
  /// These are of the threads that launch kernels.
  std::vector<HostSpan> data_loading, long_events;
  std::vector<DeviceWait> synchronizations;
  std::vector<Micros> stream_waits;
  /// In a CPU trace, the events of the calls of collectives and of their transfers.
  std::vector<std::uint32_t> collective_calls, transfers;
};

/// The least duration of HostCalls::long_events.
inline constexpr Micros kLongEvent = 500;

/// Sorts `trace.host` by thread and time, and collects its calls.
HostCalls find_host_calls(TraceEvents& trace, bool on_cpu);

}  // namespace stepcast
