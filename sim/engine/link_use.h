// Computes how many bytes a step sends over each link, and which communicators send them. A link's
// total traffic does not depend on timing, so it is derived from the transfers' routes and sizes
// after the simulation.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/engine/channel_plans.h"
#include "sim/engine/prepared_job.h"

namespace stepcast {

/// Returns the busiest link of each network tier (place_of(LinkKind)) that carries traffic, busiest
/// first.
std::vector<LinkUse> find_busiest_links(const PreparedJob& job, ChannelPlans& plans);

/// Returns the label in reports of the traffic on one of JobChannels::channels, such as "tensor".
std::string channel_label(const PreparedJob& job, std::uint32_t channel);

/// Returns how often per step each of JobOps::transfers() runs on one of JobChannels::channels.
std::map<std::uint32_t, std::uint32_t> count_transfers(const PreparedJob& job,
                                                       std::uint32_t channel);

}  // namespace stepcast
