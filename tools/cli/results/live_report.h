// The results of `stepcast live`, and its answer.
#pragma once

#include <optional>
#include <string>

#include "kernels/runtime/compare/comparison.h"
#include "kernels/runtime/training/run_events.h"
#include "sim/apps/judge/verdict/assessment.h"
#include "sim/base/answer/answer.h"
#include "sim/base/messages/note.h"
#include "tools/cli/results/live_peak.h"

namespace stepcast {

struct LiveRun {
  const Scenario& scenario;
  Job job;
  LiveOutcome outcome;
  std::vector<ComparedMemory> memory;
  std::string device = {};  ///< the device on which the ranks ran
  LivePeak peak = {};       ///< the total peak FLOP/s of the ranks' devices
  std::optional<LiveComparison> comparison = {};
  RunEvents* events = nullptr;  ///< the TensorBoard writer; null without --tensorboard
  /// If --compare was retried, the reason why the first attempt's measurement was unusable.
  /// Otherwise empty.
  std::string first_attempt = {};
  std::string exchange = {};  ///< how ranks on GPUs communicate: "nccl" or "host"
  /// Sentences on how this machine differs from the scenario's, and what was assumed about it.
  std::vector<Note> assumptions = {};
  bool has_reference_kernels = false;
  /// The run as `predict --measured` would see it, and its assessment, which points to it. If there
  /// is no assessment, `no_verdict` says why.
  MeasuredRuns measured = {};
  std::vector<Assessment> assessments = {};
  std::string no_verdict = {};

  /// Returns whether --compare was given and has a result.
  bool is_compared() const { return comparison && comparison->not_measurable.empty(); }
  /// Returns whether --compare has no result because other programs used the cores.
  bool was_too_busy() const { return comparison && comparison->worth_another_try; }
};

/// The steps after the warm-up.
struct LiveStepTimes {
  std::vector<double> seconds;  ///< the times of the undisturbed steps, or of all if there is none
  std::size_t timed = 0, disturbed = 0;
};
LiveStepTimes live_step_times(const LiveRun& run);

/// Returns the number of the run's first step, which is 1 unless training was resumed.
std::int64_t first_step(const LiveRun& run);

/// Returns the verdict and the likely causes, or only a title that says why there is no verdict. A
/// page has a placeholder for the chart "steps".
Document live_verdict_document(const LiveRun& run, Detail detail);

/// Returns the answer, whose keys tools/manual/live-training.md lists. `run` must outlive it.
Answer live_answer(const LiveRun& run);

}  // namespace stepcast
