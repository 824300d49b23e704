// What-if analysis: replays a traced run with some of its work shortened or removed, to compute how
// much step time that would save.
//
// The simulation computes how far each op shifts from its traced time, not its absolute time. An op
// moves earlier as far as its launch and its dependencies allow, and a collective as far as its
// last-arriving rank allows. As a result, an unchanged run is reproduced exactly, and the clocks of
// the ranks need not agree.
#pragma once

#include <functional>

#include "sim/apps/judge/diagnosis/traced_run.h"
#include "sim/base/quantity.h"

namespace stepcast {

inline Seconds from_micros(Micros time) { return Seconds(time / 1e6); }

/// A hypothetical speedup to apply to a traced run. A callback that is not set has no effect. The
/// callbacks' `trace` argument is an index into TracedRun::traces.
struct Remedy {
  /// Returns the fraction of the CPU interval `span` to remove.
  std::function<double(std::size_t trace, const HostSpan& span)> host = {};
  /// Returns the fraction of the duration of kernel `op` to remove.
  std::function<double(std::size_t trace, const DeviceOp& op)> kernel = {};
  /// Returns the time to remove from a collective or point-to-point transfer. `meeting` is its
  /// index in TracedRun::meetings.
  std::function<Micros(std::size_t meeting)> transfer = {};
  bool removes_synchronization = false;
  bool removes_unexplained_delays = false;
};

/// Returns the delay between the time at which a GPU op was ready (launched, with all dependencies
/// finished) and its start. Returns 0 if the delay is short enough to be normal.
Micros unexplained_delay(const RankTimeline& trace, const DeviceOp& op);

/// Returns by how much `remedy` shortens a step of `run`.
Seconds time_saved(const TracedRun& run, const Remedy& remedy);

}  // namespace stepcast
