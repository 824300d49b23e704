// Compares predicted and measured throughput scaling with the number of GPUs. Errors in kernel
// times cancel, which leaves the overhead of adding GPUs.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/numerics/statistics.h"

namespace stepcast {

/// A run among others that differ in their number of GPUs alone.
struct ScaledRun {
  std::int64_t num_gpus = 0;
  double measured = 0;  ///< samples per second, as is the next
  double predicted = 0;
};

/// Summarizes the error (predicted / measured - 1) of each run's speedup over its group's run on
/// the fewest GPUs. Groups with a single GPU count are ignored. If several runs have the fewest
/// GPUs, the first is the baseline and the others are ignored.
ErrorSummary scaling_error(const std::map<std::string, std::vector<ScaledRun>>& groups);

}  // namespace stepcast
