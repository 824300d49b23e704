// Symmetry reduction of link loads. Equivalent links form a class, of which one is simulated, and
// so do equivalent communicators. Computes the load of a communicator class on each simulated link.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/engine/fold.h"
#include "sim/network/link_weights.h"

namespace stepcast {

/// Maps link loads onto classes of equivalent links. All members of a class of equivalent
/// communicators together load one link of class L with |class| * w / |L|, where w is the weight of
/// one member on all links of L together: both sides count (member, link) pairs.
class LinkFolder {
 public:
  /// `links` groups the links into equivalence classes. `left_out` marks the links to ignore, by
  /// link, and may be empty. Keeps references to both.
  LinkFolder(const Classes& links, const std::vector<bool>& left_out)
      : links_(links), left_out_(left_out), weights_(links.count(), 0) {}

  /// Returns the simulated path of `members` equivalent communicators, one of which has the loads
  /// `links`: the classes of equivalent links in order of first occurrence, each repeated according
  /// to its weight.
  std::vector<std::uint32_t> fold(std::span<const LinkWeight> links, std::uint32_t members);

 private:
  const Classes& links_;
  const std::vector<bool>& left_out_;
  std::vector<std::uint64_t> weights_;  ///< scratch sums by link class; zero between calls
};

}  // namespace stepcast
