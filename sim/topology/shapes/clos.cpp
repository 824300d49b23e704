// A folded Clos network of two or three levels. NICs connect to leaf switches (LeafMap), and leaves
// connect to spines. With three levels, leaves and spines form pods, which core switches connect. A
// fat tree has one rail [Al-Fares, Loukissas and Vahdat 2008]. In a rail-only fabric, each rail has
// separate spines.
//
// Each of a leaf's `uplinks` uplinks leads to a different spine. Normally they are simulated as one
// aggregate link to one switch (leaf_spine.h). With seeded ECMP hashing, each uplink is a separate
// link, each spine also has `uplinks` uplinks, and the hash of a NIC pair selects one uplink at
// each level (ecmp.h).
#include "sim/topology/shapes/ecmp.h"
#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

/// Returns whether this fabric's ECMP routing can be simulated with explicit hash seeds. That
/// requires a fault-free, single-plane fat tree with one flow for each pair of NICs.
bool supports_seeds(const FabricSpec& fabric) {
  constexpr std::int64_t kMaxSeededUplinks = 256;
  return fabric.kind == FabricKind::kFatTree && fabric.hashed && fabric.uplinks > 1 &&
         fabric.uplinks <= kMaxSeededUplinks && fabric.queue_pairs == 1 &&
         fabric.channels_per_peer <= 1 && fabric.planes == 1 && fabric.uplink_efficiency == 1 &&
         fabric.faults.empty() && fabric.spine_link_ratio == 1;
}

// The links and routes of a Clos network. Link 2 * (leaf * uplinks + i) leads from a leaf to its
// spine i. With three levels, the spine links are numbered after all leaf links: the link at offset
// 2 * ((pod * uplinks + i) * uplinks + j) leads from spine i of a pod to core switch (i, j). The
// reverse of link n is link n + 1.
class ClosWiring final : public SwitchWiring {
 public:
  ClosWiring(const FabricSpec& fabric, const Ports& ports)
      : fabric_(fabric),
        nics_(ports.nics),
        leaf_map_(fabric, ports.nics),
        leaves_per_pod_(fabric.leaves_per_pod),
        uplinks_(ports.seeded && supports_seeds(fabric) ? fabric.uplinks : 1),
        leaves_(leaf_map_.count_leaves(ports.nodes)),
        draw_(ports.draw) {
    const double ways = static_cast<double>(uplinks_);
    leaf_uplink_ = ports.nic_bandwidth * (static_cast<double>(leaf_map_.nics_per_leaf()) /
                                          (fabric.oversubscription * ways));
    spine_uplink_ = leaf_uplink_ * (static_cast<double>(fabric.leaves_per_pod) /
                                    (fabric.spine_oversubscription * ways));
    pods_ = leaves_per_pod_ == 0 ? 0 : (leaves_ + leaves_per_pod_ - 1) / leaves_per_pod_;
  }

  Vertex switch_of(NicPort port) const override { return leaf_vertex(leaf_of(port)); }

  std::vector<Cable> cables() const override {
    if (uplinks_ > 1) return single_cables();
    std::vector<Cable> cables;
    for (std::int64_t leaf = 0; leaf < leaves_; ++leaf)
      add_leaf_uplinks(fabric_, nics_, leaf, leaf_vertex(leaf), above_leaf(leaf, 0), leaf_uplink_,
                       cables);
    for (std::int64_t pod = 0; pod < pods_; ++pod)
      add_pod_uplinks(fabric_, nics_, pod, {VertexKind::kSpine, pod, 0}, {VertexKind::kCore, 0, 0},
                      spine_uplink_, cables);
    return cables;
  }

  bool joins(NicPort from, NicPort to) const override {
    return fabric_.kind != FabricKind::kRailOnly ||
           from.nic % leaf_map_.rails() == to.nic % leaf_map_.rails();
  }
  bool hashes() const override { return uplinks_ > 1 && leaves_ > 1; }

  void route(NicPort from, NicPort to, LinkId base, std::vector<LinkId>& path) const override {
    const std::int64_t source = leaf_of(from), target = leaf_of(to);
    if (source == target) return;
    const std::uint64_t hash = uplinks_ > 1 ? ecmp_hash(from, to, draw_) : 0;
    const bool over_core = pods_ > 0 && source / leaves_per_pod_ != target / leaves_per_pod_;
    climb(source, hash, over_core, base, path);
    descend(target, hash, over_core, base, path);
  }

  std::vector<Vertex> gateways() const override {
    std::vector<Vertex> top;
    for (std::int64_t i = 0; i < (pods_ > 0 ? uplinks_ : 1); ++i)
      for (std::int64_t j = 0; j < uplinks_; ++j) top.push_back({VertexKind::kCore, i, j});
    return top;
  }
  void route_to_gateway(NicPort from, LinkId base, std::vector<LinkId>& path) const override {
    climb(leaf_of(from), ecmp_hash(from, from, draw_), pods_ > 0, base, path);
  }
  void route_from_gateway(NicPort to, LinkId base, std::vector<LinkId>& path) const override {
    descend(leaf_of(to), ecmp_hash(to, to, draw_), pods_ > 0, base, path);
  }

 private:
  std::vector<Cable> single_cables() const {
    std::vector<Cable> cables;
    const auto join = [&](Vertex low, Vertex high, Link up, Link down) {
      cables.push_back({low, high, up});
      cables.push_back({high, low, down});
    };
    for (std::int64_t leaf = 0; leaf < leaves_; ++leaf)
      for (std::int64_t i = 0; i < uplinks_; ++i)
        join(leaf_vertex(leaf), above_leaf(leaf, i), {LinkKind::kLeafUp, leaf_uplink_},
             {LinkKind::kLeafDown, leaf_uplink_});
    for (std::int64_t pod = 0; pod < pods_; ++pod)
      for (std::int64_t i = 0; i < uplinks_; ++i)
        for (std::int64_t j = 0; j < uplinks_; ++j)
          join({VertexKind::kSpine, pod, i}, {VertexKind::kCore, i, j},
               {LinkKind::kSpineUp, spine_uplink_}, {LinkKind::kSpineDown, spine_uplink_});
    return cables;
  }

  std::int64_t leaf_of(NicPort port) const { return leaf_map_.leaf_of(port); }
  Vertex leaf_vertex(std::int64_t leaf) const {
    if (pods_ > 0) return {VertexKind::kLeaf, leaf / leaves_per_pod_, leaf % leaves_per_pod_};
    if (fabric_.kind == FabricKind::kFatTree) return {VertexKind::kLeaf, 0, leaf};
    return {VertexKind::kLeaf, leaf / leaf_map_.rails(), leaf % leaf_map_.rails()};
  }
  Vertex above_leaf(std::int64_t leaf, std::int64_t i) const {
    if (pods_ == 0) return {VertexKind::kCore, 0, i + pod_of_leaf(fabric_, nics_, leaf)};
    return {VertexKind::kSpine, leaf / leaves_per_pod_, i};
  }

  std::int64_t spine_choice(std::uint64_t hash) const {
    return uplinks_ == 1 ? 0
                         : static_cast<std::int64_t>(hash % static_cast<std::uint64_t>(uplinks_));
  }
  std::int64_t core_choice(std::uint64_t hash) const {
    return spine_choice(hash / static_cast<std::uint64_t>(uplinks_));
  }
  LinkId leaf_link(std::int64_t leaf, std::uint64_t hash) const {
    return static_cast<LinkId>(2 * (leaf * uplinks_ + spine_choice(hash)));
  }
  LinkId spine_link(std::int64_t leaf, std::uint64_t hash) const {
    const std::int64_t spine = leaf / leaves_per_pod_ * uplinks_ + spine_choice(hash);
    return static_cast<LinkId>(2 * (leaves_ * uplinks_ + spine * uplinks_ + core_choice(hash)));
  }
  void climb(std::int64_t leaf, std::uint64_t hash, bool over_core, LinkId base,
             std::vector<LinkId>& path) const {
    path.push_back(base + leaf_link(leaf, hash));
    if (over_core) path.push_back(base + spine_link(leaf, hash));
  }
  void descend(std::int64_t leaf, std::uint64_t hash, bool over_core, LinkId base,
               std::vector<LinkId>& path) const {
    if (over_core) path.push_back(base + spine_link(leaf, hash) + 1);
    path.push_back(base + leaf_link(leaf, hash) + 1);
  }

  FabricSpec fabric_;
  std::int64_t nics_;
  LeafMap leaf_map_;
  std::int64_t leaves_per_pod_;  ///< 0 in a two-level network, which has no pods
  std::int64_t uplinks_;         ///< the number of simulated uplinks per switch
  std::int64_t leaves_;
  std::uint64_t draw_;
  std::int64_t pods_ = 0;
  BytesPerSec leaf_uplink_, spine_uplink_;  ///< the bandwidth of a single uplink
};

}  // namespace

void read_fat_tree(Fields& fields, Problems&, FabricSpec& fabric) {
  read_leaf_spine(fields, fabric);
  fabric.leaves_per_pod = fields.integer("leaves_per_pod", {.min = 1, .max = 65'536}, 0);
  if (fabric.leaves_per_pod == 0) return;
  fabric.spine_oversubscription = fields.number("spine_oversubscription", kOversubscription, 1.0);
  fabric.spine_uplink_bandwidth = read_optional_rate(fields, "spine_uplink_bandwidth");
}

void read_rail_optimized(Fields& fields, Problems& problems, FabricSpec& fabric) {
  read_fat_tree(fields, problems, fabric);
  read_rails(fields, fabric);
}

std::shared_ptr<const SwitchWiring> wire_clos(const FabricSpec& fabric, const Ports& ports) {
  return std::make_shared<ClosWiring>(fabric, ports);
}

}  // namespace stepcast
