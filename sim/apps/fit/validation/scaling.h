// Compares predicted and measured speedups as the number of GPUs grows. Errors in kernel times
// cancel in a speedup, so this tests how well the overhead of adding GPUs is predicted.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/numerics/statistics.h"

namespace stepcast {

/// One point of a scaling curve: the throughput of a training run on one number of GPUs.
struct ScaledRun {
  std::int64_t num_gpus = 0;
  double measured = 0;  ///< samples per second, like `predicted`
  double predicted = 0;
};

/// Summarizes the error (predicted / measured - 1) of scaling speedups. Each group is one scaling
/// curve, whose baseline is the training run on the fewest GPUs. Groups with a single GPU count are
/// ignored. If several runs have the fewest GPUs, the first is the baseline and the others are
/// ignored.
ErrorSummary scaling_error(const std::map<std::string, std::vector<ScaledRun>>& groups);

}  // namespace stepcast
