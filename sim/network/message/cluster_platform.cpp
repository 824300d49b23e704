#include "sim/network/message/cluster_platform.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "sim/topology/shapes/ecmp.h"

namespace stepcast {

ClusterPlatform::ClusterPlatform(const Fabric& fabric, std::optional<std::uint64_t> seed)
    : fabric_(fabric), seed_(seed.value_or(0)), links_(fabric.links()), planes_(links_.size()) {
  for (LinkId link = 0; seed && link < planes_.size(); ++link) {
    const HashedCables* const hashed = fabric.hashed_cables(link);
    if (hashed == nullptr) continue;
    for (const std::vector<HashedCables::Group>& plane : hashed->planes) {
      const auto first = static_cast<LinkId>(links_.size());
      for (const HashedCables::Group& group : plane) {
        Link cable = links_[link];
        cable.capacity = group.capacity;
        links_.insert(links_.end(), static_cast<std::size_t>(group.count), cable);
      }
      planes_[link].push_back({first, static_cast<LinkId>(links_.size()) - first});
    }
    bundle_of_.resize(links_.size() - planes_.size(), link);
  }
}

std::vector<CableRoute> ClusterPlatform::routes(std::span<const LinkId> path, std::uint32_t to,
                                                int channels, std::uint64_t port) const {
  std::int64_t flows = 1, planes = 1;
  for (const LinkId link : path) {
    if (!is_split(link)) continue;
    const HashedCables& hashed = *fabric_.hashed_cables(link);
    flows =
        std::max(flows, hashed.queue_pairs *
                            (hashed.channels_per_peer > 0 ? hashed.channels_per_peer : channels));
    planes = std::lcm(planes, std::ssize(planes_[link]));
  }
  flows = (flows + planes - 1) / planes * planes;  // A NIC loads all planes equally.
  std::vector<CableRoute> routes;
  for (std::int64_t flow = 0; flow < flows; ++flow) {
    // The hash selects the same relative position among the cables at every level. A flow thus
    // leaves the spine that it has entered. Each site, and each NIC of a striped transfer, has its
    // own hash.
    std::uint64_t hash = 0;
    CableRoute route{{path.begin(), path.end()}, 1 / static_cast<double>(flows)};
    for (LinkId& link : route.links) {
      if (links_[link].kind == LinkKind::kNicUp)
        hash = ecmp_hash({link, flow}, {to, static_cast<std::int64_t>(port)}, seed_);
      if (links_[link].kind == LinkKind::kWan) hash = scattered(hash);
      if (!is_split(link)) continue;
      const Plane& plane = planes_[link][static_cast<std::size_t>(flow) % planes_[link].size()];
      link = plane.first + static_cast<LinkId>((hash >> 32) * plane.cables >> 32);
    }
    const auto same = std::ranges::find(routes, route.links, &CableRoute::links);
    if (same == routes.end())
      routes.push_back(std::move(route));
    else
      same->share += route.share;
  }
  return routes;
}

std::vector<LinkId> ClusterPlatform::route(std::int64_t from, std::int64_t to) const {
  std::vector<LinkId> path;
  fabric_.route(from, to, path);
  return has_cables() ? routes(path, static_cast<std::uint32_t>(to), 1, 0).front().links : path;
}

}  // namespace stepcast
