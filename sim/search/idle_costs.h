// Lower bounds on op times: kernel times on the fastest of the scenario's devices, and the CPU time
// to launch them.
#pragma once

#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/program/program.h"

namespace stepcast {

struct IdleCosts {
  /// Seconds by block and op; 0 for what is no kernel, or not busy.
  std::vector<std::vector<double>> kernels, issue;
};

/// Throws Error(kUnsupported) when a kernel can't be timed.
IdleCosts idle_costs(const Program& program, const std::vector<CostModel>& models);

}  // namespace stepcast
