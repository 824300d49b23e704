// Finds ample links: links that are never the bottleneck, such as the uplinks of a leaf switch with
// as much uplink bandwidth as its NICs have in total. Max-min fair sharing gives the same rates
// without them, and ranks that differ only in the ample links on their routes are equivalent.
//
// Let link l lead from u to v. Suppose that all traffic on l enters u over a set of links S whose
// total capacity is at most that of l:
//   load of l = sum over transfers f of x_f w_fl <= sum over f of x_f sum over s in S of w_fs
//             = sum over s of the load of s      <= sum over s of C_s <= C_l
// Then the constraints of S imply that of l. The first inequality is checked for the loads of every
// transfer, the last one for the capacities. The same argument applies to the links on which the
// traffic leaves v. It must not be circular: the links in S are either kept or ample without l.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/network/link_weights.h"
#include "sim/topology/fabric.h"

namespace stepcast {

class AmpleLinks {
 public:
  /// Collects the candidates for links that are never the bottleneck: inter-switch links with at
  /// least the total capacity of the links that feed them, or of those that they feed.
  explicit AmpleLinks(const Fabric& fabric);
  bool any() const { return !sides_.empty(); }
  /// Updates the candidates for links that are never the bottleneck with the link loads of one
  /// transfer. A link may be a bottleneck if it carries more of the transfer than its upstream
  /// links do, and more than its downstream links do. `loads` must list each link once.
  void check(std::span<const LinkWeight> loads);
  /// Returns, indexed by link, whether the link can never be the bottleneck.
  std::vector<bool> result() const;
  /// Forgets all transfers, for the next job on the fabric.
  void reset() {
    for (Side& side : sides_) side.holds = true;
  }

 private:
  /// A network link together with all its upstream links, or all its downstream links (`others`).
  /// All traffic on the link also passes through those links.
  struct Side {
    LinkId link = 0;
    std::vector<LinkId> others = {};
    bool holds = true;
    double carried = 0;  // load of the current transfer on `others`
  };
  double part(const LinkWeight& load) const { return load.weight / parts_[load.link]; }

  std::vector<double> parts_;  ///< by link: the load weight that equals one whole transfer
  std::vector<Side> sides_;    ///< at most two per link, stored next to each other
  /// A reverse index: for each network link, the entries of `sides_` that list it as an upstream or
  /// downstream link (Side::others).
  std::vector<std::vector<std::uint32_t>> beside_;
  std::vector<std::uint32_t> first_side_;  ///< by link: index of its first entry in sides_
};

}  // namespace stepcast
