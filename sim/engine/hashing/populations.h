// Finds contention between channels (communicators and point-to-point connections) that send at the
// same time. Such a set of channels is called a population. It consists of all channels of one kind
// in one pipeline stage of one job, such as the stage's data-parallel groups.
#pragma once

#include <vector>

#include "sim/engine/prepared_job.h"

namespace stepcast {

/// Returns the ECMP hash collisions of each channel's flows. The result is empty if no link of the
/// fabric uses ECMP routing.
std::vector<Collisions> find_collisions(const Job& job, const JobChannels& channels,
                                        const Fabric& fabric);

/// Returns, for each inter-node link, the highest bandwidth that any set of concurrently sending
/// channels demands, as a multiple of the link's capacity (CollisionModel::add_demand()). Transfers
/// below 1 MiB are ignored, because they are too brief to matter.
std::vector<double> find_peak_demand(const PreparedJob& job, const JobCosts& costs);

}  // namespace stepcast
