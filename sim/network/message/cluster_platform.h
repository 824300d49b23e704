// A cluster as a SimGrid platform: a host for each GPU, physical links, and routes. Both
// `--fidelity message` and `stepcast export simgrid-platform` read this description.
//
// - With ECMP, every cable is a link, and a seeded hash pins each queue pair to one of them.
// - Cables over which packets are sprayed carry equal loads at all times, so they are one link.
// - A flow whose packets are spread over several routes loads each link with the fraction of its
//   packets that cross it (Link::parts).
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "sim/topology/fabric.h"

namespace stepcast {

/// The queue pairs of a connection that take the same links.
struct CableRoute {
  std::vector<LinkId> links;
  double share = 1;  ///< of the connection's bytes
};

class ClusterPlatform {
 public:
  /// Keeps a reference to the fabric. Without a seed, hashed cables are treated as sprayed.
  explicit ClusterPlatform(const Fabric& fabric, std::optional<std::uint64_t> seed = 0);

  const Fabric& fabric() const { return fabric_; }
  /// Returns the fabric's links, followed by the cables of those that are split.
  const std::vector<Link>& links() const { return links_; }
  bool has_cables() const { return !bundle_of_.empty(); }
  /// Returns whether routes take the cables of this link instead of the link itself.
  bool is_split(LinkId link) const { return link < planes_.size() && !planes_[link].empty(); }
  /// Returns the link of the fabric that `link` is, or is a cable of.
  LinkId fabric_link(LinkId link) const {
    return link < planes_.size() ? link : bundle_of_[link - planes_.size()];
  }
  /// Returns the host of a node's NVSwitch, which sends and receives in NVLS. Host g is GPU g.
  std::uint32_t switch_host(std::int64_t node) const {
    return static_cast<std::uint32_t>(fabric_.num_gpus() + node);
  }

  /// Returns the routes of a connection of `channels` NCCL channels that reaches GPU `to` over the
  /// fabric's `path`. Connections between the same ends hash differently if their `port` differs.
  std::vector<CableRoute> routes(std::span<const LinkId> path, std::uint32_t to, int channels,
                                 std::uint64_t port) const;
  /// Returns the route of the first queue pair of a message between two GPUs.
  std::vector<LinkId> route(std::int64_t from, std::int64_t to) const;

 private:
  struct Plane {
    LinkId first = 0, cables = 0;
  };

  const Fabric& fabric_;
  std::uint64_t seed_;
  std::vector<Link> links_;
  std::vector<std::vector<Plane>> planes_;  // by link of the fabric
  std::vector<LinkId> bundle_of_;           // by cable
};

}  // namespace stepcast
