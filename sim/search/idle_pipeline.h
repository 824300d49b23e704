// Evaluates a pipeline schedule without contention. Each stage runs its passes in order, each pass
// waits for its input from another stage, and none ends before the CPU has launched it. Nothing
// else delays a stage, so lower bounds on the pass times give lower bounds on the simulated end
// times.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "sim/lowering/pipeline/schedules.h"

namespace stepcast {

/// Lower bounds, in seconds.
struct PipelineTimes {
  std::vector<std::array<double, kNumPasses>> passes;  ///< by virtual stage, by Pass
  /// Message times from each stage to the next (from the last to the first), and to the previous
  /// one.
  std::vector<double> to_next, to_previous;
  /// Time until both messages have arrived if sent together, by stage; they may share links.
  std::vector<double> to_both;
  /// Whether passes after a message exchange wait until the send has completed.
  bool awaits_sends = false;
  /// CPU times, indexed like `passes`: until the last kernel of a pass is launched, and after that.
  std::vector<std::array<double, kNumPasses>> issue, issue_behind;
  /// Whether the CPU waits for the preceding sends and receives before it launches a pass.
  bool host_waits = false;
};

/// Times at which a stage finishes its last pass, and at which its CPU has launched that pass.
struct StageEnd {
  double passes = 0, cpu = 0;
};

/// Returns the end times by stage. `at` gives the numbers of stages, chunks and microbatches; its
/// own stage is ignored.
std::vector<StageEnd> ends_of_stages(const Schedule& schedule, StagePosition at,
                                     const PipelineTimes& times);

}  // namespace stepcast
