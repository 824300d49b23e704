// Breaks down one rank's step time, using the same categories for a trace and for a prediction.
#pragma once

#include <array>
#include <string>
#include <vector>

#include "sim/apps/judge/diagnosis/traced_run.h"
#include "sim/stepcast.h"

namespace stepcast {

/// The breakdown of one rank's step. `compute`, `exposed_communication`, `idle` and
/// `outside_kernels` sum to `step_time`.
struct StepSplit {
  std::int64_t rank = 0;
  Seconds step_time = {};
  Seconds compute = {}, exposed_communication = {}, idle = {};
  /// The time in a profiler trace before the first kernel and after the last kernel, per step.
  Seconds outside_kernels = {};
  /// `compute`, broken down by kernel class.
  std::array<Seconds, kNumComputeClasses> by_class = {};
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

/// Returns the measured and predicted time of each kernel class, of exposed communication and of
/// idling, with the largest difference first. Omits categories that are absent from both steps.
std::vector<SplitPart> compare_parts(const StepSplit& measured, const StepSplit& predicted);

}  // namespace stepcast
