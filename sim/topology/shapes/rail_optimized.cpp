// A rail-optimised fat tree: nodes stand in pods, NIC i of every node of a pod is plugged into leaf
// switch i of that pod, and a spine joins all leaves. NICs of one rail and pod talk through their
// leaf alone; everything else goes up to the spine and down again. A leaf's uplinks count as one
// link (leaf_spine.h).
#include <algorithm>
#include <cstdint>

#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

// Link 2 (pod * rails + rail) leads from that leaf to the spine, the next one back.
class RailOptimizedWiring final : public SwitchWiring {
 public:
  RailOptimizedWiring(const FabricSpec& fabric, const Ports& ports)
      : fabric_(fabric),
        nodes_(ports.nodes),
        rails_(ports.nics),
        nodes_per_pod_(
            static_cast<std::uint32_t>(std::min<std::int64_t>(fabric.nodes_per_leaf, UINT32_MAX))),
        uplinks_(ports.nic_bandwidth *
                 (static_cast<double>(fabric.nodes_per_leaf) / fabric.oversubscription)) {}

  Vertex switch_of(NicPort port) const override {
    return {VertexKind::kLeaf, pod_of(port.node), port.nic};
  }

  std::vector<Cable> cables() const override {
    std::vector<Cable> cables;
    const Vertex spine{VertexKind::kCore, 0, 0};
    for (std::int64_t pod = 0; pod <= pod_of(nodes_ - 1); ++pod)
      for (std::int64_t rail = 0; rail < rails_; ++rail)
        add_leaf_uplinks(fabric_, rails_, pod * rails_ + rail, {VertexKind::kLeaf, pod, rail},
                         spine, uplinks_, cables);
    return cables;
  }

  void route(NicPort from, NicPort to, LinkId base, std::vector<LinkId>& path) const override {
    if (leaf_of(from) == leaf_of(to)) return;
    route_to_gateway(from, base, path);
    route_from_gateway(to, base, path);
  }

  void route_to_gateway(NicPort from, LinkId base, std::vector<LinkId>& path) const override {
    path.push_back(base + static_cast<LinkId>(2 * leaf_of(from)));
  }
  void route_from_gateway(NicPort to, LinkId base, std::vector<LinkId>& path) const override {
    path.push_back(base + static_cast<LinkId>(2 * leaf_of(to) + 1));
  }

 private:
  std::int64_t pod_of(std::int64_t node) const {
    // Every route divides, which is several times as fast with 32 bits.
    return static_cast<std::uint32_t>(node) / nodes_per_pod_;
  }
  std::int64_t leaf_of(NicPort port) const { return pod_of(port.node) * rails_ + port.nic; }

  FabricSpec fabric_;
  std::int64_t nodes_;
  std::int64_t rails_;
  std::uint32_t nodes_per_pod_;
  BytesPerSec uplinks_;
};

}  // namespace

void read_rail_optimized(Fields& fields, Problems&, FabricSpec& fabric) {
  read_leaf_spine(fields, fabric);
}

std::shared_ptr<const SwitchWiring> wire_rail_optimized(const FabricSpec& fabric,
                                                        const Ports& ports) {
  return std::make_shared<RailOptimizedWiring>(fabric, ports);
}

}  // namespace stepcast
