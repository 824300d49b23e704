// Compares published training runs with their predictions. Each run, whether from a table row or a
// scenario file, goes through the regular scenario parser and the public predict() in stepcast.h.
#pragma once

#include <optional>
#include <vector>

#include "sim/apps/fit/validation/validation.h"
#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct PublishedRun {
  /// The run's entry in the validation results, before prediction. It holds the run's ID and
  /// labels, or the reason to skip the run.
  RowAnswer answer;
  /// The run's scenario, with the measurements in Scenario::published. It is nullopt if the run is
  /// skipped.
  std::optional<Scenario> scenario{};
};

/// Predicts published training runs in worker processes, and returns their results in order. A run
/// that went out of memory gets a memory prediction only. A run whose prediction fails is skipped
/// with the error.
std::vector<RowAnswer> predict_runs(std::vector<PublishedRun> runs, const WorkerPoolOptions& pool);

}  // namespace stepcast
