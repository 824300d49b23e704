// Finds ample links: links that are never the bottleneck, such as the uplinks of a leaf switch with
// as much uplink bandwidth as its NICs have in total. Ignoring them does not change any transfer's
// bandwidth under max-min fair sharing, so ranks that differ only in the ample links on their
// routes are equivalent.
//
// Let x_f be the bandwidth of transfer f, w_fl its weight on link l, and C_l the capacity of l. Let
// l lead from switch u to switch v. Suppose that all traffic on l enters u over a set of links S
// whose total capacity is at most C_l:
//   load of l = sum over transfers f of x_f w_fl <= sum over f of x_f sum over s in S of w_fs
//             = sum over s of the load of s      <= sum over s of C_s <= C_l
// Then l cannot be overloaded unless a link in S is. check() verifies the first inequality for
// every transfer, and the constructor verifies the last one. The same argument applies to the links
// on which the traffic leaves v. To avoid circular reasoning, each link in S must either stay in
// the simulation or be proven ample without relying on l.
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
  /// Checks the candidate links against the link loads of one transfer. A candidate remains ample
  /// (never the bottleneck) only if it carries no more of each transfer than its upstream links
  /// together do, or if the same holds for its downstream links. `loads` must list each link once.
  void check(std::span<const LinkWeight> loads);
  /// Returns, indexed by link, whether the link can never be the bottleneck.
  std::vector<bool> result() const;
  /// Undoes all calls to check(), so that the object can be reused for another job on the same
  /// fabric.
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
    double carried = 0;  // total load on `others` of the transfer that check() is examining
  };
  double part(const LinkWeight& load) const { return load.weight / parts_[load.link]; }

  /// For each link, the LinkWeight::weight of a transfer that sends all of its bytes over that
  /// link. A transfer that is spread over several paths has a smaller weight.
  std::vector<double> parts_;
  /// The sides of the links that may be ample. Each such link has up to two consecutive entries:
  /// one for its upstream links and one for its downstream links.
  std::vector<Side> sides_;
  /// A reverse index: for each network link, the entries of `sides_` that list it as an upstream or
  /// downstream link (Side::others).
  std::vector<std::vector<std::uint32_t>> beside_;
  std::vector<std::uint32_t> first_side_;  ///< by link: index of its first entry in sides_
};

}  // namespace stepcast
