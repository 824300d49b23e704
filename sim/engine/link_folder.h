// Computes the combined load of a class of channels on one representative link of each link class.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/engine/fold.h"
#include "sim/network/link_weights.h"

namespace stepcast {

/// All members of a class together load one link of class L with |class| * w / |L|, where w is the
/// weight of one member on all links of L together: both sides count (member, link) pairs.
class LinkFolder {
 public:
  /// Keeps references to both arguments. `left_out` is indexed by link and may be empty.
  LinkFolder(const Classes& links, const std::vector<bool>& left_out)
      : links_(links), left_out_(left_out), weights_(links.count(), 0) {}

  /// Returns the link classes in order of first occurrence, each repeated according to its weight.
  std::vector<std::uint32_t> fold(std::span<const LinkWeight> links, std::uint32_t members);

 private:
  const Classes& links_;
  const std::vector<bool>& left_out_;
  std::vector<std::uint64_t> weights_;  // by link class; zero between calls
};

}  // namespace stepcast
