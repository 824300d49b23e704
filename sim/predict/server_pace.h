// Timing of asynchronous parameter servers. The time that replicas wait for the servers depends on
// their compute time between exchanges, but the compute time does not depend on the wait. The
// compute time is therefore simulated first, and the wait is derived from it.
#pragma once

#include <optional>

#include "sim/engine/simulate.h"
#include "sim/network/server_queue.h"

namespace stepcast {

/// Computes how long an exchange with asynchronous parameter servers takes, based on a step
/// simulated without exchanges. Stores that time in the job's process groups (ServerShares::taken).
/// `of_worker` is the number of replicas that synchronize with each other to form one worker.
/// Returns nullopt if the job has no asynchronous group.
std::optional<ServerPace> settle_server_pace(Job& job, const Fabric& fabric, const JobCosts& costs,
                                             const SimulateOptions& options,
                                             std::int64_t of_worker);

}  // namespace stepcast
