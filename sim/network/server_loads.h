// Link loads of a reduction through parameter servers. Every node sends a shard to each server and
// receives the sum; the GPUs of a node split its outgoing traffic.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "sim/collective/servers.h"
#include "sim/network/link_weights.h"

namespace stepcast {

/// Accumulates the fraction of a collective's buffer that crosses each link, for collectives whose
/// transfers differ in size.
class PartLoads {
 public:
  explicit PartLoads(const Fabric& fabric) : fabric_(fabric) {}

  /// Adds a transfer from GPU `from` to GPU `to`. `part` is its size as a fraction of the
  /// collective's buffer. Returns the route's latency.
  Seconds add(std::uint32_t from, std::uint32_t to, double part) {
    path_.clear();
    fabric_.route(from, to, path_);
    for (const LinkId link : path_) parts_[link] += part;
    return fabric_.latency_of(path_);
  }

  /// Returns the transfer time of the busiest link at its nominal capacity, in seconds per byte of
  /// the collective's buffer. Considers only inter-node links if `inter_node` is true, and only
  /// intra-node links otherwise.
  double busiest(bool inter_node) const {
    double most = 0;
    for (const auto& [link, part] : parts_)
      if (const Link& facts = fabric_.links()[link]; is_inter_node(facts.kind) == inter_node)
        most = std::max(most, part / facts.rate_of_part());
    return most;
  }

  /// Link loads as integer weights: a link with weight w carries about the fraction w * `unit` of
  /// the collective's buffer. Weights are rounded down, but are at least 1.
  struct Unit {
    LinkWeights links = {};
    double unit = 0;
  };
  Unit in_units() const {
    double most = 0, least = 0;
    for (const auto& [link, part] : parts_) {
      most = std::max(most, part);
      least = least == 0 ? part : std::min(least, part);
    }
    Unit result;
    result.unit = std::max(least, most / kParts);
    // Rounding down would hide up to half of the load of a link that other transfers share.
    const auto is_coarse = [&](const auto& load) {
      const double units = load.second / result.unit;
      return std::floor(units + 1e-9) < kLeastKept * units;
    };
    while (most / result.unit < kMostParts && std::ranges::any_of(parts_, is_coarse))
      result.unit /= 2;
    for (const auto& [link, part] : parts_)
      result.links.push_back(
          {link, std::max(1U, static_cast<std::uint32_t>(part / result.unit + 1e-9))});
    return result;
  }

 private:
  /// The resolution with which link loads are rounded to integer weights. A weight of 1 represents
  /// the largest link load divided by this number, or the smallest load if that is larger.
  static constexpr double kParts = 48;
  /// The unit is halved, up to about kMostParts, until rounding keeps this share of every load.
  static constexpr double kLeastKept = 0.98, kMostParts = 256;

  const Fabric& fabric_;
  std::map<LinkId, double> parts_;
  std::vector<LinkId> path_;
};

class GroupGeometry;
struct FlowPlan;
struct NetworkProfile;

struct ServerLoads {
  /// The transfer times of the busiest intra-node link (`intra`) and the busiest inter-node link
  /// (`inter`) at nominal bandwidth, in seconds per byte of the reduced buffer. They assume that
  /// pushes to the servers overlap with pulls from them.
  double intra = 0, inter = 0;
  Seconds latency;  ///< round-trip link latency of the longest route
  /// The load of each link as an integer weight. A link with weight w carries about the fraction
  /// w*unit of the bytes being reduced. Weights are rounded down, but are at least 1.
  LinkWeights links;
  double unit = 0;
  /// Whether the reduction is synchronous (ServerShares::waits). For an asynchronous exchange, no
  /// link loads or latency are computed, and `taken` gives its duration.
  bool waits = true;
  Seconds taken;
};

struct ServerMessage {
  std::uint32_t from = 0, to = 0;  ///< GPUs of the fabric
  double share = 0;                ///< of the reduced buffer
  bool is_push = false;
};
/// Visits the messages of a synchronous reduction. Throws as find_server_loads() does.
void for_each_server_message(const Fabric& fabric, const GroupGeometry& group,
                             const ServerShares& shares,
                             const std::function<void(const ServerMessage&)>& visit);

/// Returns the link loads of a parameter-server reduction by `group`, whose GPUs are ordered by
/// node. Throws Error(kUnsupported) if too many nodes act as servers to simulate every pair.
ServerLoads find_server_loads(const Fabric& fabric, const GroupGeometry& group,
                              const ServerShares& shares);

/// Returns the flows of an all-reduce of `size` bytes through parameter servers. `slowdown` divides
/// the bandwidth between nodes (collisions.h).
FlowPlan plan_by_servers(const ServerLoads& loads, const NetworkProfile& profile, Bytes size,
                         double slowdown);

}  // namespace stepcast
