#include "sim/apps/html/drawing/link_marks.h"

#include <algorithm>

#include "sim/topology/faults.h"

namespace stepcast {

LinkMarks mark_links(const Topology& topology, const Fabric& fabric,
                     std::span<const double> peak_of_link) {
  const auto is_between_nodes = [](const Wire& wire) {
    return wire.link != Wire::kNoLink && std::min(wire.from.kind, wire.to.kind) >= VertexKind::kNic;
  };
  std::map<std::pair<Vertex, Vertex>, BytesPerSec> built;
  const Fabric healthy(without_faults(topology), fabric.num_gpus());
  for (const Wire& wire : healthy.wires())
    if (is_between_nodes(wire)) built[{wire.from, wire.to}] = healthy.links()[wire.link].capacity;
  LinkMarks marks;
  std::map<Vertex, Vertex> nic_below;
  for (const Wire& wire : fabric.wires()) {
    if (!is_between_nodes(wire)) continue;
    LinkMark& mark = marks.between[std::minmax(wire.from, wire.to)];
    mark.peak = std::max(mark.peak, peak_of_link[wire.link]);
    mark.is_faulty = fabric.links()[wire.link].capacity < built.at({wire.from, wire.to});
    if (wire.from.kind != VertexKind::kNic) continue;
    nic_below.try_emplace(wire.from, wire.from);
    nic_below.try_emplace(wire.to, wire.from);
  }
  LinkMark worst;
  for (const auto& [ends, mark] : marks.between)
    if (const auto nic = nic_below.find(ends.first); nic != nic_below.end() && mark > worst) {
      worst = mark;
      marks.featured = nic->second;
    }
  return marks;
}

}  // namespace stepcast
