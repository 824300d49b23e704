// Where one rank spends a step, in the same terms for a trace and for a prediction.
#pragma once

#include <array>
#include <string>
#include <vector>

#include "sim/diagnosis/traced_run.h"
#include "sim/stepcast.h"

namespace stepcast {

/// The breakdown of one rank's step. The first four parts add up to `step_time`.
struct StepSplit {
  std::int64_t rank = 0;
  Seconds step_time = {};
  Seconds compute = {}, exposed_communication = {}, idle = {};
  /// A trace's time before its first kernel and after its last, per step.
  Seconds outside_kernels = {};
  std::array<Seconds, kNumComputeClasses> by_class = {};  ///< the parts of `compute`
  Seconds copying = {};  ///< the part of `idle` in which memory copies run
};

StepSplit measured_split(const TracedRun& run, const RankTimeline& trace);

/// Returns the predicted step of `rank`. Pipeline bubbles and the wait for the last rank count as
/// exposed communication, because a real rank spends them in NCCL's kernels.
StepSplit predicted_split(const Prediction& prediction, std::int64_t rank);

struct SplitPart {
  std::string name;
  Seconds measured, predicted;

  Seconds difference() const { return measured - predicted; }
};

/// Returns the kernel classes, the exposed communication and the idle time, with the largest
/// difference first. Parts that neither step has are omitted.
std::vector<SplitPart> compare_parts(const StepSplit& measured, const StepSplit& predicted);

}  // namespace stepcast
