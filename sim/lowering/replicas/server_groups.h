// Adds parameter servers to a job. With synchronous training, the servers perform the gradient
// reductions of the data-parallel groups. With asynchronous training, each replica exchanges weight
// deltas with the servers.
#pragma once

#include "sim/lowering/replicas/between_sites.h"
#include "sim/program/job.h"

namespace stepcast {

/// Assigns parameter servers to the data-parallel groups. Each server handles an equal fraction of
/// the gradient bytes, unless plan.servers.hashed is set. In that case the fractions depend on the
/// names and sizes of the weight tensors (hashed_shares()).
void place_servers(Job& job, const Plan& plan);

/// Returns the fraction of a rank's gradient bytes that each parameter server handles, using the
/// assignment of BytePS. It sorts the tensors by name and splits each into partitions of at most
/// 4,096,000 bytes. The DJB2 hash of a partition's key (tensor index and partition index) selects
/// its server.
std::vector<double> hashed_shares(const std::vector<std::pair<std::string, Bytes>>& tensors,
                                  std::int64_t servers);

/// Emits the asynchronous exchange with parameter servers. After its optimizer step, a replica
/// pushes its weight delta and pulls the servers' weights. The pulled weights include that delta
/// and all deltas that other replicas pushed earlier.
BlocksBetweenSites write_server_exchange(StageWriter& writer, SiteShare& share,
                                         const GroupChannels& groups);

}  // namespace stepcast
