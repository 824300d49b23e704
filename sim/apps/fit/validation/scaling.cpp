#include "sim/apps/fit/validation/scaling.h"

#include <algorithm>

namespace stepcast {

ErrorSummary scaling_error(const std::map<std::string, std::vector<ScaledRun>>& groups) {
  std::vector<double> errors;
  for (const auto& [name, runs] : groups) {
    const auto first = std::ranges::min_element(runs, {}, &ScaledRun::num_gpus);
    for (const ScaledRun& run : runs)
      if (run.num_gpus > first->num_gpus)
        errors.push_back(run.predicted / first->predicted / (run.measured / first->measured) - 1);
  }
  return summarize(errors);
}

}  // namespace stepcast
