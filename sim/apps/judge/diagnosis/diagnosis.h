// Explains a real training step from its profiler traces: where the time goes, how that differs
// from the prediction, and what each cause costs. tools/manual/validating-a-run.md describes the
// method.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/judge/diagnosis/causes.h"
#include "sim/apps/judge/diagnosis/traced_run.h"
#include "sim/base/answer/answer.h"
#include "sim/base/messages/note.h"
#include "sim/report/verdict.h"
#include "sim/stepcast.h"

namespace stepcast {

// Breaks down one rank's step time, using the same categories for a trace and for a prediction.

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

/// A cause of lost time is not reported if it costs less than this fraction of the step time.
inline constexpr double kLeastCauseShare = 0.01;

struct Diagnosis {
  std::string device;           ///< empty if the trace does not name it
  std::int64_t world_size = 0;  ///< 0 if the trace does not state it
  double steps = 0;
  StepSplit measured;  ///< the step-time breakdown of the rank that DiagnoseOptions::rank selects
  std::vector<StepSplit> ranks;  ///< the step-time breakdown of each traced rank
  /// The breakdown of the simulated step, which lacks the correction from measured runs.
  std::optional<StepSplit> predicted;
  /// The measured step against the predicted one and its interval. It is set with `predicted`,
  /// but has no time if the trace is of another device, world size or kind of step.
  std::optional<Verdict> verdict;
  std::optional<Judgement> judgement;  ///< the result of a check of `verdict`
  /// The components of the step, by decreasing difference from the prediction. Without a
  /// prediction, they are ordered by decreasing measured time.
  std::vector<SplitPart> parts;
  std::vector<Cause> causes;  ///< the most costly one first
  std::vector<Note> warnings;
};

struct DiagnoseOptions {
  std::int64_t rank = -1;  ///< the rank whose step is broken down; -1: the lowest traced rank
  /// The cluster model that provides expected times. If it is null, GEMMs and most collectives
  /// cannot be checked for slowness.
  Hardware* hardware = nullptr;
  const Prediction* prediction = nullptr;
};

/// Returns the trace of `rank`, or the first trace if `rank` is -1. Throws Error(kUsage) if the
/// rank has no trace.
const RankTimeline& trace_of_rank(const TracedRun& run, std::int64_t rank);

/// Breaks down the traced step, and finds the causes of lost time. Throws Error(kUsage) if
/// `options.rank` has no trace, or does not exist in the prediction.
Diagnosis diagnose(const TracedRun& run, const DiagnoseOptions& options = {});

// The answer of `stepcast diagnose`.

/// `diagnosis` must outlive the answer. Its document has placeholders for the charts "cards",
/// "step" and "ranks".
Answer diagnosis_answer(const Diagnosis& diagnosis);

}  // namespace stepcast
