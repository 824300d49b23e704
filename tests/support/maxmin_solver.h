// The oracle against which the flow solvers of sim/network/ are tested.
#pragma once

#include <memory>

#include "sim/network/flow_solver.h"

namespace stepcast {

/// Returns a solver that uses plain progressive filling. It is about a hundred times slower than
/// SimGrid on large problems.
std::unique_ptr<FlowSolver> make_maxmin_solver();

}  // namespace stepcast
