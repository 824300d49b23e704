// Explains a real training step from its profiler traces: where the time goes, how that differs
// from the prediction, and what each cause costs. tools/manual/diagnose.md describes the method.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/diagnosis/causes.h"
#include "sim/diagnosis/step_split.h"

namespace stepcast {

/// Causes that cost less than this share of the step are not reported.
inline constexpr double kLeastCauseShare = 0.01;

struct Diagnosis {
  std::string device;           ///< empty if the trace does not name it
  std::int64_t world_size = 0;  ///< 0 if the trace does not state it
  double steps = 0;
  StepSplit measured;            ///< the step of DiagnoseOptions::rank
  std::vector<StepSplit> ranks;  ///< the step of each traced rank
  std::optional<StepSplit> predicted;
  std::vector<SplitPart> parts;  ///< without a prediction, the largest part first
  std::vector<Cause> causes;     ///< the most costly one first
  std::vector<Note> warnings;
};

struct DiagnoseOptions {
  std::int64_t rank = -1;  ///< the rank whose step is broken down; -1: the lowest traced rank
  /// If this is null, GEMMs and most collectives have no expected time to be compared with.
  Hardware* hardware = nullptr;
  const Prediction* prediction = nullptr;
};

/// Returns the trace of `rank`, or the first one for -1. Throws Error(kUsage) if there is none.
const RankTimeline& trace_of_rank(const TracedRun& run, std::int64_t rank);

/// Breaks down the traced step, and finds the causes of lost time. Throws as trace_of_rank() does,
/// and Error(kUsage) if the prediction lacks that rank.
Diagnosis diagnose(const TracedRun& run, const DiagnoseOptions& options = {});

}  // namespace stepcast
