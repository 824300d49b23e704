// Adds parameter servers to a job. With synchronous training, the servers perform the gradient
// reductions of the data-parallel groups. With asynchronous training, each replica exchanges weight
// deltas with the servers.
#pragma once

#include "sim/lowering/replicas/between_sites.h"
#include "sim/program/job.h"

namespace stepcast {

/// Assigns parameter servers to the data-parallel groups. If tensor partitions are assigned by
/// hash, each server's fraction of the bytes is computed from the programs' weights.
void place_servers(Job& job, const Plan& plan);

/// Returns the fraction of a rank's gradient bytes that each parameter server handles. BytePS
/// splits every tensor into partitions of at most 4,096,000 bytes, numbers tensors by name, and
/// assigns a partition by the DJB2 hash of its key.
std::vector<double> hashed_shares(const std::vector<std::pair<std::string, Bytes>>& tensors,
                                  std::int64_t servers);

/// Emits the asynchronous exchange with parameter servers. After its optimizer step, a replica
/// pushes its weight delta and pulls the servers' weights. The pulled weights include that delta
/// and all deltas that other replicas pushed earlier.
BlocksBetweenSites write_server_exchange(StageWriter& writer, SiteShare& share,
                                         const GroupChannels& groups);

}  // namespace stepcast
