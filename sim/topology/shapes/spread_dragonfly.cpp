// A dragonfly with per-packet adaptive routing, as in Slingshot and Aries. Each group is modeled as
// a central hub, to which each router connects with the total bandwidth of its local links. One
// bundle of cables joins each pair of groups. In a dragonfly+ [Shpiner et al. 2017], the routers
// are leaves and the hub represents the group's spines.
//
// Traffic between groups uses the option with the highest throughput (UGAL; Kim, Dally, Scott and
// Abts 2008, section 4):
// - the direct bundle only;
// - the direct bundle and detours through groups that hold no nodes of the job;
// - the direct bundle and detours through all groups.
// Valiant routing uses only detours. A flow is spread over at most kMaxWays routes.
//
// Inside a group, traffic beyond the one cable between two routers is relayed by a third router.
// If k of the R routers each send to one other, a router gets its direct cable, R - k routes over
// idle routers and half of the k - 2 over busy ones: R - k / 2 cables instead of R - 1. Routes load
// the links to the hub by that ratio more. An all-to-all needs no relays (drop_relays()).
#include <algorithm>

#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

constexpr std::int64_t kMaxWays = 32;
/// The load of relayed traffic is rounded up to one part in this many of a flow.
constexpr std::int64_t kRelayParts = 8;

// The links and routes of an adaptive dragonfly. Link 2 * (g * routers + r) leads from router r of
// group g to the group's hub, and the next link is its reverse. The cable bundles between groups
// are numbered after these links. A flow is split into `parts_` equal subflows, and its path lists
// a bundle once for each subflow that crosses the bundle.
class SpreadDragonflyWiring final : public SwitchWiring {
 public:
  SpreadDragonflyWiring(const FabricSpec& fabric, const Ports& ports)
      : spec_(fabric),
        nics_(ports.nics),
        router_map_(fabric, ports.nics),
        routers_(has_spines() ? fabric.leaves_per_pod : fabric.routers_per_group),
        to_hub_(has_spines()
                    ? ports.nic_bandwidth * (static_cast<double>(router_map_.nics_per_leaf()) /
                                             fabric.oversubscription)
                    : fabric.local_bandwidth * static_cast<double>(routers_ - 1)) {
    const auto groups_of = [&](std::int64_t nodes) {
      return (router_map_.count_leaves(std::max<std::int64_t>(nodes, 1)) - 1) / routers_ + 1;
    };
    busy_routers_ = router_map_.count_leaves(std::max<std::int64_t>(ports.nodes, 1));
    // Relays matter only if a router's NICs can fill R / 2 cables.
    if (!has_spines() && routers_ > 2 &&
        ports.nic_bandwidth * static_cast<double>(2 * router_map_.nics_per_leaf()) >
            fabric.local_bandwidth * static_cast<double>(routers_))
      local_parts_ = kRelayParts;
    with_nodes_ = groups_of(ports.nodes);
    groups_ = std::min(std::max(groups_of(ports.built_nodes), with_nodes_), with_nodes_ + kMaxWays);
    detours_ = groups_ > 2 ? Detours::kAll : Detours::kNone;
    straight_on_ = fabric.routing == FabricRouting::kAdaptive || groups_ == 2;
    parts_ = std::min(groups_ - 2 + (straight_on_ ? 1 : 0), kMaxWays);
    parts_ = std::max<std::int64_t>(parts_, 1);
    if (fabric.routing == FabricRouting::kMinimal) {
      groups_ = with_nodes_;
      detours_ = Detours::kNone;
      parts_ = 1;
    }
  }

  Vertex switch_of(NicPort port) const override {
    const Router router = router_of(port);
    return {VertexKind::kLeaf, router.group, router.index};
  }

  std::vector<Cable> cables() const override {
    std::vector<Cable> cables;
    for (std::int64_t router = 0; router < with_nodes_ * routers_; ++router) {
      const std::int64_t group = router / routers_;
      add_leaf_uplinks(spec_, nics_, router, {VertexKind::kLeaf, group, router % routers_},
                       hub(group), to_hub_, cables);
    }
    for (Cable& cable : cables) {
      cable.link->latency = spec_.local_latency / 2.0;
      cable.link->parts = static_cast<std::uint32_t>(local_parts_);
    }
    std::vector<double> speeds;
    for (std::int64_t group = 0; group < groups_; ++group)
      speeds.push_back(global_speed(spec_, nics_, group));
    for (std::int64_t from = 0; from < groups_; ++from)
      for (std::int64_t to = 0; to < groups_; ++to) {
        const double speed =
            std::min(speeds[static_cast<std::size_t>(from)], speeds[static_cast<std::size_t>(to)]);
        const Link bundle{LinkKind::kPeer, spec_.global_bandwidth * speed, spec_.global_latency,
                          static_cast<std::uint32_t>(parts_)};
        if (from != to) cables.push_back({hub(from), hub(to), bundle});
      }
    return cables;
  }

  void route(NicPort from, NicPort to, LinkId base, std::vector<LinkId>& path) const override {
    const Router source = router_of(from), goal = router_of(to);
    if (source.group == goal.group && source.index == goal.index) return;
    const std::size_t parts =
        source.group == goal.group ? parts_with_relays(goal.group) : local_parts_;
    path.insert(path.end(), parts, base + up(source));
    cross(source.group, goal.group, from.node + from.nic, base, path);
    path.insert(path.end(), parts, base + up(goal) + 1);
  }

  std::shared_ptr<const SwitchWiring> with_fewer_detours() const override {
    if (spec_.routing != FabricRouting::kAdaptive || detours_ == Detours::kNone) return nullptr;
    auto other = std::make_shared<SpreadDragonflyWiring>(*this);
    const bool some_idle = groups_ > with_nodes_ && with_nodes_ > 2;
    other->detours_ =
        detours_ == Detours::kAll && some_idle ? Detours::kIdleGroups : Detours::kNone;
    return other;
  }

  std::vector<Vertex> gateways() const override { return {hub(0)}; }
  void route_to_gateway(NicPort from, LinkId base, std::vector<LinkId>& path) const override {
    const Router source = router_of(from);
    path.insert(path.end(), local_parts_, base + up(source));
    cross(source.group, 0, from.node + from.nic, base, path);
  }
  void route_from_gateway(NicPort to, LinkId base, std::vector<LinkId>& path) const override {
    const Router goal = router_of(to);
    cross(0, goal.group, to.node + to.nic, base, path);
    path.insert(path.end(), local_parts_, base + up(goal) + 1);
  }

 private:
  enum class Detours : std::uint8_t { kNone, kIdleGroups, kAll };
  struct Router {
    std::int64_t group = 0, index = 0;
  };
  bool has_spines() const { return spec_.kind == FabricKind::kDragonflyPlus; }
  Vertex hub(std::int64_t group) const {
    return {has_spines() ? VertexKind::kSpine : VertexKind::kHub, group, 0};
  }

  Router router_of(NicPort port) const {
    const std::int64_t router = router_map_.leaf_of(port);
    return {router / routers_, router % routers_};
  }
  LinkId up(Router router) const {
    return static_cast<LinkId>(2 * (router.group * routers_ + router.index));
  }
  LinkId bundle(std::int64_t from, std::int64_t to) const {
    const std::int64_t first = 2 * with_nodes_ * routers_ + from * (groups_ - 1);
    return static_cast<LinkId>(first + (to > from ? to - 1 : to));
  }

  /// Returns how often a route inside `group` lists each of its two links.
  std::size_t parts_with_relays(std::int64_t group) const {
    if (local_parts_ == 1) return 1;
    const std::int64_t busy = std::min(routers_, busy_routers_ - group * routers_);
    return static_cast<std::size_t>((2 * kRelayParts * (routers_ - 1) - 1) / (2 * routers_ - busy) +
                                    1);
  }

  /// Appends the links from group `from` to group `to`. Each detour carries one of the `parts_`
  /// subflows, and the direct bundle carries the rest. `turn` selects the first intermediate group
  /// to try, which spreads the load when there are more groups than subflows.
  void cross(std::int64_t from, std::int64_t to, std::int64_t turn, LinkId base,
             std::vector<LinkId>& path) const {
    if (from == to) return;
    const std::int64_t first = detours_ == Detours::kIdleGroups ? with_nodes_ : 0;
    const std::int64_t count = detours_ == Detours::kNone ? 0 : groups_ - first;
    const std::int64_t most = parts_ - (straight_on_ ? 1 : 0);
    std::int64_t over_others = 0;
    for (std::int64_t i = 0; i < count && over_others < most; ++i) {
      const std::int64_t over = first + (turn + i) % count;
      if (over == from || over == to) continue;
      path.push_back(base + bundle(from, over));
      path.push_back(base + bundle(over, to));
      ++over_others;
    }
    for (; over_others < parts_; ++over_others) path.push_back(base + bundle(from, to));
  }

  FabricSpec spec_;
  std::int64_t nics_;
  LeafMap router_map_;
  std::int64_t routers_;
  BytesPerSec to_hub_;           ///< the total bandwidth of a router's local links or uplinks
  std::int64_t with_nodes_ = 0;  ///< the number of groups that have nodes of the job
  std::int64_t groups_ = 0;
  Detours detours_ = Detours::kNone;
  /// Whether flows use the direct cables between two groups, besides detours through other groups.
  bool straight_on_ = false;
  std::int64_t parts_ = 1;
  std::size_t local_parts_ = 1;    ///< Link::parts of the links to and from a hub
  std::int64_t busy_routers_ = 0;  ///< the number of routers up to the job's last node
};

}  // namespace

std::shared_ptr<const SwitchWiring> wire_spread_dragonfly(const FabricSpec& fabric,
                                                          const Ports& ports) {
  return std::make_shared<SpreadDragonflyWiring>(fabric, ports);
}

}  // namespace stepcast
