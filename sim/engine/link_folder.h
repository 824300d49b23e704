// Symmetry reduction of link loads. Equivalent links form a class, of which one is simulated, and
// so do equivalent communicators. Computes the load of a communicator class on each simulated link.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/engine/fold.h"
#include "sim/network/link_weights.h"

namespace stepcast {

/// Maps link loads onto classes of equivalent links, so that only one link per class is simulated.
/// Suppose that each of n equivalent communicators puts a total weight w on the m links of a class.
/// Together they then put the weight n * w / m on each of these links.
class LinkFolder {
 public:
  /// `links` groups the links into equivalence classes. Link i is ignored if `left_out[i]` is true;
  /// an empty `left_out` ignores no link. Both arguments must outlive this object.
  LinkFolder(const Classes& links, const std::vector<bool>& left_out)
      : links_(links), left_out_(left_out), weights_(links.count(), 0) {}

  /// Returns the path to simulate for `members` equivalent communicators, given the link loads
  /// `links` of one of them. The path lists the classes of equivalent links in order of first
  /// occurrence, and repeats each class according to its load.
  std::vector<std::uint32_t> fold(std::span<const LinkWeight> links, std::uint32_t members);

 private:
  const Classes& links_;
  const std::vector<bool>& left_out_;
  /// Scratch space in which fold() sums the load on each class of links. All elements are zero
  /// between calls.
  std::vector<std::uint64_t> weights_;
};

}  // namespace stepcast
