// How a throughput grows with the number of GPUs, predicted against measured. What a kernel's time
// is off by falls out: left is what more GPUs cost.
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

/// Of every run, the throughput over that of its group's run on the fewest GPUs: predicted /
/// measured - 1. Groups with one number of GPUs say nothing. Of several runs on the fewest GPUs the
/// first counts, and the others are left out.
ErrorSummary scaling_error(const std::map<std::string, std::vector<ScaledRun>>& groups);

}  // namespace stepcast
