// Lowers parameter servers: assigns them the reductions of data-parallel groups and, for
// asynchronous replicas, emits the exchange of weight deltas.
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

/// Emits the asynchronous exchange with parameter servers: after its optimizer step, a replica
/// pushes its weight delta and pulls the servers' weights, which include its own and all earlier
/// updates.
BlocksBetweenSites write_server_exchange(StageWriter& writer, SiteShare& share,
                                         const GroupChannels& groups);

}  // namespace stepcast
