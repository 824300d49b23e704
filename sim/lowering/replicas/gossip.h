// The point-to-point channels for gossip averaging between sites: one send and one receive channel
// for each neighbor offset, so that a rank's peers are numbered.
#pragma once

#include "sim/plan/rank_grid.h"
#include "sim/program/job.h"

namespace stepcast {

/// Writes the gossip peers of the rank with coordinates `at` into `place`, one peer per
/// point-to-point channel, starting with channel number `first`. Does nothing for plans without
/// gossip.
void place_among_neighbours(RankPlace& place, std::size_t first, const Plan& plan,
                            const RankGrid& grid, const RankCoordinates& at);

}  // namespace stepcast
