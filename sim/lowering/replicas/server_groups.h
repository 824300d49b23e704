// Parameter servers as programs see them: groups whose sums they make, and for replicas that don't
// wait for each other an exchange of what each has changed.
#pragma once

#include "sim/lowering/replicas/between_sites.h"
#include "sim/program/job.h"

namespace stepcast {

/// Says which servers add up for the groups of replicas. Where parts of tensors go by a hash, the
/// weights of the programs say how much each gets.
void place_servers(Job& job, const Plan& plan);

/// Of a rank's bytes: the parts of so many servers. BytePS cuts every tensor in parts of 4,096,000
/// bytes at the most, numbers tensors by name, and sends a part where the DJB2 hash of its key
/// says.
std::vector<double> hashed_shares(const std::vector<std::pair<std::string, Bytes>>& tensors,
                                  std::int64_t servers);

/// After its own step a replica gives servers what it has changed, and takes what they have by
/// then: its change and those of others that came before.
BlocksBetweenSites write_server_exchange(StageWriter& writer, SiteShare& share,
                                         const GroupChannels& groups);

}  // namespace stepcast
