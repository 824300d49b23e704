// Evaluates a pipeline schedule without contention. Each stage runs its passes in order, each pass
// waits for its input from another stage, and none ends before the CPU has launched it. Nothing
// else delays a stage, so lower bounds on the pass times give lower bounds on the simulated end
// times.
//
// For the i-th pass of a stage:
//
//   launched[i] = launched[i-1] + CPU time between the last launches of the two passes
//   arrived[i]  = end of the pass that produces its input + message time
//   end[i]      = max(max(end[i-1], arrived[i]) + pass time, launched[i])
//
// Blocking sends and a CPU that waits for messages add terms to the maxima. Sums and maxima are
// monotone, so by induction smaller inputs cannot give a later end.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "sim/plan/schedules/schedules.h"

namespace stepcast {

/// Lower bounds, in seconds, on the forward and backward passes and the messages of a pipeline.
struct PipelineTimes {
  /// Time of each pass, indexed by virtual stage and Pass.
  std::vector<std::array<double, kNumPasses>> passes;
  /// Message times from each stage to the next (from the last to the first), and to the previous
  /// one.
  std::vector<double> to_next, to_previous;
  /// For each stage, this is the time to send one message to the next stage and one to the previous
  /// stage at once. They may share links.
  std::vector<double> to_both;
  /// Whether passes after a message exchange wait until the send has completed.
  bool awaits_sends = false;
  /// The CPU seconds of each forward or backward pass, indexed by virtual stage and Pass. `issue`
  /// is the time until the pass's last kernel is launched, and `issue_behind` the CPU time after
  /// that.
  std::vector<std::array<double, kNumPasses>> issue, issue_behind;
  /// Whether the CPU waits for the preceding sends and receives before it launches a pass.
  bool host_waits = false;
};

/// Times at which a stage finishes its last pass, and at which its CPU has launched that pass.
struct StageEnd {
  double passes = 0, cpu = 0;
};

/// Returns when each pipeline stage finishes the schedule if there is no network contention. `at`
/// gives the numbers of stages, virtual stages and microbatches; its stage index is ignored.
std::vector<StageEnd> ends_of_stages(const Schedule& schedule, StagePosition at,
                                     const PipelineTimes& times);

}  // namespace stepcast
