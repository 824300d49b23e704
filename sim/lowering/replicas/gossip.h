// The channels on which sites talk to their neighbours: one pair for every distance at which a
// neighbour lies, so that a rank has numbered peers.
#pragma once

#include "sim/plan/rank_grid.h"
#include "sim/program/job.h"

namespace stepcast {

/// Says who is at the other ends of the rank at `at`; the first such channel is `first`. Nothing
/// for plans without gossip.
void place_among_neighbours(RankPlace& place, std::size_t first, const Plan& plan,
                            const RankGrid& grid, const RankCoordinates& at);

}  // namespace stepcast
