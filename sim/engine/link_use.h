// Computes how many bytes a step sends over each link, and which communicators send them. A link's
// total traffic does not depend on timing, so it is derived from the transfers' routes and sizes
// after the simulation.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "sim/engine/channel_plans.h"
#include "sim/engine/fold.h"
#include "sim/engine/prepared_job.h"
#include "sim/network/link_weights.h"

namespace stepcast {

// Computes link loads under symmetry reduction. Links and communicators are each grouped into
// equivalence classes, and only one member of each class is simulated. A simulated communicator
// must therefore carry the load of its whole class.

/// Maps link loads onto classes of equivalent links, so that only one link per class is simulated.
/// Suppose that each of n equivalent communicators puts a total weight w on the m links of a class.
/// Together they then put the weight n * w / m on each of these links.
class LinkFolder {
 public:
  /// `links` groups the links into equivalence classes. Link i is ignored if `left_out[i]` is true;
  /// an empty `left_out` ignores no link. Both arguments must outlive this object.
  LinkFolder(const Classes& links, const std::vector<bool>& left_out)
      : links_(links), left_out_(left_out), weights_(links.count(), 0) {}

  /// Returns one path that carries the combined load of `members` equivalent communicators. `links`
  /// is the load of one of them. The path lists link equivalence classes in order of first
  /// occurrence in `links`. A class appears k times if the combined weight on each of its links is
  /// k.
  std::vector<std::uint32_t> fold(std::span<const LinkWeight> links, std::uint32_t members);

 private:
  const Classes& links_;
  const std::vector<bool>& left_out_;
  /// Scratch space in which fold() sums the load on each class of links. All elements are zero
  /// between calls.
  std::vector<std::uint64_t> weights_;
};

/// Returns the busiest link of each network tier (place_of(LinkKind)) that carries traffic, busiest
/// first.
std::vector<LinkUse> find_busiest_links(const PreparedJob& job, ChannelPlans& plans);

/// Returns the label in reports of the traffic on one of JobChannels::channels, such as "tensor".
std::string channel_label(const PreparedJob& job, std::uint32_t channel);

/// Returns how often per step each of JobOps::transfers() runs on one of JobChannels::channels.
std::map<std::uint32_t, std::uint32_t> count_transfers(const PreparedJob& job,
                                                       std::uint32_t channel);

}  // namespace stepcast
