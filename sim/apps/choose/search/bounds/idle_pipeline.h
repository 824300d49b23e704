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
  /// to_next[s] and to_previous[s] are the times of a message from stage s to the next and to the
  /// previous stage. The last stage's next stage is the first stage.
  std::vector<double> to_next, to_previous;
  /// to_both[s] is the time for stage s to send to the next and the previous stage simultaneously.
  /// It accounts for links that the two messages share.
  std::vector<double> to_both;
  /// Whether a stage waits for its pipeline sends to complete before it starts the following pass.
  bool awaits_sends = false;
  /// The CPU seconds of each forward or backward pass, indexed by virtual stage and Pass. `issue`
  /// is the time until the pass's last kernel is launched, and `issue_behind` the CPU time after
  /// that.
  std::vector<std::array<double, kNumPasses>> issue, issue_behind;
  /// Whether the CPU waits for the preceding sends and receives before it launches a pass.
  bool host_waits = false;
};

/// The end times of one pipeline stage. `passes` is when the stage finishes its last forward or
/// backward pass, and `cpu` is when its CPU finishes launching that pass.
struct StageEnd {
  double passes = 0, cpu = 0;
};

/// Returns when each pipeline stage finishes the schedule if there is no network contention. `at`
/// gives the numbers of stages, virtual stages and microbatches; its stage index is ignored.
std::vector<StageEnd> ends_of_stages(const Schedule& schedule, StagePosition at,
                                     const PipelineTimes& times);

}  // namespace stepcast
