// The bytes that a step moved over each link, and their origin. Computed after the simulation from
// the flow plans of all transfers, because a link's total traffic does not depend on timing.
#pragma once

#include <vector>

#include "sim/engine/channel_plans.h"
#include "sim/engine/prepared_job.h"

namespace stepcast {

/// Returns the busiest link of each network tier (place_of(LinkKind)) that carries traffic, busiest
/// first.
std::vector<LinkUse> find_busiest_links(const PreparedJob& job, ChannelPlans& plans);

}  // namespace stepcast
