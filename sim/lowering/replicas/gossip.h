// The channels for gossip between sites: one pair for each neighbor distance, so that a rank's
// peers are numbered.
#pragma once

#include "sim/plan/rank_grid.h"
#include "sim/program/job.h"

namespace stepcast {

/// Sets the peers of the rank at `at`, starting at channel `first`. Does nothing for plans without
/// gossip.
void place_among_neighbours(RankPlace& place, std::size_t first, const Plan& plan,
                            const RankGrid& grid, const RankCoordinates& at);

}  // namespace stepcast
