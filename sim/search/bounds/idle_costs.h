// Lower bounds on op times: kernel times on the fastest of the scenario's devices, and the CPU time
// to launch them.
#pragma once

#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/program/program.h"

namespace stepcast {

struct IdleCosts {
  /// The GPU seconds and CPU launch seconds of each op, indexed by op sequence (block) and then by
  /// op. An entry is zero if the op runs no kernel or takes no CPU time, respectively.
  std::vector<std::vector<double>> kernels, issue;
};

/// Returns the lowest kernel time and launch time of each op over the cost models. Throws
/// Error(kUnsupported) if a kernel can't be timed.
IdleCosts idle_costs(const Program& program, const std::vector<CostModel>& models);

}  // namespace stepcast
