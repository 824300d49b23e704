// Formats the files of `predict --links` and `--flows` (tools/manual/choosing-a-network.md).
#pragma once

#include <string>

#include "sim/engine/message/job_traffic.h"

namespace stepcast {

/// Returns a row for each link. Utilization is relative to `step_time` and the nominal bandwidth.
std::string links_csv(const Traffic& traffic, Seconds step_time);
/// Returns a row for each source, destination, purpose, operation and algorithm.
std::string flows_csv(const Traffic& traffic);

}  // namespace stepcast
