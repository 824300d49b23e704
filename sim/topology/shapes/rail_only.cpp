// A rail-only network [Wang et al., Rail-only: a low-cost high-performance network for training
// LLMs with trillion parameters, 2024]: each rail is one non-blocking switch, or has
// leaves and spines (clos.cpp), and nothing joins the rails. What has to change rails does so over
// NVLink before it leaves its host, as NCCL's PXN does.
#include <algorithm>

#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

class RailOnlyWiring final : public SwitchWiring {
 public:
  explicit RailOnlyWiring(std::int64_t rails) : rails_(rails) {}

  Vertex switch_of(NicPort port) const override {
    return {VertexKind::kLeaf, 0, port.nic % rails_};
  }
  std::vector<Cable> cables() const override { return {}; }
  bool joins(NicPort from, NicPort to) const override {
    return from.nic % rails_ == to.nic % rails_;
  }
  void route(NicPort, NicPort, LinkId, std::vector<LinkId>&) const override {}

 private:
  std::int64_t rails_;
};

}  // namespace

void read_rail_only(Fields& fields, Problems&, FabricSpec& fabric) {
  read_rails(fields, fabric);
  read_leaf_spine(fields, fabric);
}

/// Without NVLink a message can't change rails inside its node.
void check_rail_only(const JsonValue& value, std::span<const NodeGroup> groups, const FabricSpec&,
                     Problems& problems) {
  const bool stuck = std::ranges::any_of(groups, [](const NodeGroup& group) {
    return group.node.intra == IntraNode::kPcie && group.node.nics > 1;
  });
  if (stuck)
    problems.add(value.problem(
        "is rail_only, which has no route between rails, but the GPUs of a pcie node can't forward "
        "messages to another GPU's rail; use rail_optimized, or nodes with NVLink or one NIC"));
}

std::shared_ptr<const SwitchWiring> wire_rail_only(const FabricSpec& fabric, const Ports& ports) {
  if (has_leaves_and_spines(fabric)) return wire_clos(fabric, ports);
  return std::make_shared<RailOnlyWiring>(LeafMap(fabric, ports.nics).rails());
}

}  // namespace stepcast
