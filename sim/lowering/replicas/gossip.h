// The point-to-point communicators (channels) for gossip averaging between groups of replicas
// (sites). A neighbor is identified by its offset from the local site, and each offset has one send
// channel and one receive channel.
#pragma once

#include "sim/plan/rank_grid.h"
#include "sim/program/job.h"

namespace stepcast {

/// Stores in `place` the peers with which the rank at coordinates `at` does gossip averaging. Each
/// peer gets one point-to-point communicator (channel), numbered from `first`. Does nothing for
/// plans without gossip.
void place_among_neighbours(RankPlace& place, std::size_t first, const Plan& plan,
                            const RankGrid& grid, const RankCoordinates& at);

}  // namespace stepcast
