// The event loop that simulates transfers on shared links. It tracks each transfer's remaining
// bytes, its finish time at its current bandwidth, and the pending callbacks. FlowShares computes
// the bandwidths.
#pragma once

#include <memory>

#include "sim/network/flow_shares.h"
#include "sim/network/flow_solver.h"

namespace stepcast {

/// Returns a FlowSolver that uses `back_end` to compute each transfer's bandwidth.
std::unique_ptr<FlowSolver> make_flow_clock(std::unique_ptr<MaxminBackEnd> back_end);

}  // namespace stepcast
