// Lower bounds on op times: kernel times on the fastest of the scenario's devices, and the CPU time
// to launch them.
#pragma once

#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/program/program.h"

namespace stepcast {

struct IdleCosts {
  /// kernels[b][i] is the GPU time in seconds of op i in program block b, or 0 if the op runs no
  /// kernel. issue[b][i] is the CPU time to launch that op, which may also be 0.
  std::vector<std::vector<double>> kernels, issue;
};

/// Returns each op's kernel time and launch time. Each is the minimum over `models`, the cost
/// models of the job's device types, so it is a lower bound on every GPU. Throws
/// Error(kUnsupported) if a kernel can't be timed.
IdleCosts idle_costs(const Program& program, const std::vector<CostModel>& models);

}  // namespace stepcast
