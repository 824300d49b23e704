// Simulates a traced run again with something made faster, to find what that is worth.
//
// The simulation computes how far each op shifts in time, not its absolute time. An op shifts as
// far as the latest of its launch and its dependencies allows, and a collective as far as its last
// rank does. So without a change nothing shifts, and the clocks of the ranks need not agree.
#pragma once

#include <functional>

#include "sim/base/quantity.h"
#include "sim/diagnosis/traced_run.h"

namespace stepcast {

inline Seconds from_micros(Micros time) { return Seconds(time / 1e6); }

/// A change to a run. An empty function changes nothing. `trace` is an index into
/// TracedRun::traces.
struct Remedy {
  /// Returns the share of a span of the CPU's time that is removed.
  std::function<double(std::size_t trace, const HostSpan& span)> host = {};
  /// Returns the share of a kernel's time that is removed.
  std::function<double(std::size_t trace, const DeviceOp& op)> kernel = {};
  /// Returns the time that is taken off a collective. `meeting` indexes TracedRun::meetings.
  std::function<Micros(std::size_t meeting)> transfer = {};
  bool removes_synchronization = false;
  bool removes_unexplained_delays = false;
};

/// Returns how long after its launch and its dependencies a GPU's op began, if that is unusually
/// long, and otherwise 0.
Micros unexplained_delay(const RankTimeline& trace, const DeviceOp& op);

/// Returns by how much `remedy` shortens a step of `run`.
Seconds time_saved(const TracedRun& run, const Remedy& remedy);

}  // namespace stepcast
