// Compares published runs with their predictions. Every table row and every scenario file reaches
// this module as a scenario that the parser has read, and is predicted by predict() of stepcast.h.
#pragma once

#include <optional>
#include <vector>

#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"
#include "sim/validation/validation.h"

namespace stepcast {

struct PublishedRun {
  RowAnswer answer;                    ///< holds the id and labels, or the reason to skip the run
  std::optional<Scenario> scenario{};  ///< its `published` has the measurements; unset if skipped
};

/// Predicts published training runs in worker processes, and returns their results in order. A run
/// that went out of memory gets a memory prediction only. A run whose prediction fails is skipped
/// with the error.
std::vector<RowAnswer> predict_runs(std::vector<PublishedRun> runs, const WorkerPoolOptions& pool);

}  // namespace stepcast
