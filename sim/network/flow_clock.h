// The event loop for transfers that share links. It tracks each transfer's remaining bytes, its end
// time at the current rate, and pending callbacks. The rates come from FlowShares.
#pragma once

#include <memory>

#include "sim/network/flow_shares.h"
#include "sim/network/flow_solver.h"

namespace stepcast {

/// Returns a solver whose rates `back_end` computes.
std::unique_ptr<FlowSolver> make_flow_clock(std::unique_ptr<MaxminBackEnd> back_end);

}  // namespace stepcast
