#include "sim/engine/ample_links.h"

#include <algorithm>
#include <map>
#include <set>

namespace stepcast {
namespace {

constexpr std::uint32_t kNoSide = ~0u;
/// The tolerance for rounding errors when sums of capacities or loads are compared.
constexpr double kRounding = 1 + 1e-9;

/// The links that enter and leave a switch. When AmpleLinks adds up the capacity that can feed or
/// drain a link, it skips that link's reverse direction, because traffic never returns to the
/// switch that it came from, nor to a twin of that switch (find_twins()).
struct SwitchWires {
  std::vector<const Wire*> in, out;
};

/// Maps each switch to the first switch with the same neighbors, such as the first spine of a fat
/// tree. A shortest route never visits two such twins, because it could skip one of them.
std::map<Vertex, Vertex> find_twins(const std::map<Vertex, SwitchWires>& switches) {
  std::map<std::set<Vertex>, Vertex> first_with;
  std::map<Vertex, Vertex> twins;
  for (const auto& [vertex, wires] : switches) {
    std::set<Vertex> neighbors;
    for (const Wire* wire : wires.out) neighbors.insert(wire->to);
    twins[vertex] = first_with.try_emplace(std::move(neighbors), vertex).first->second;
  }
  return twins;
}

}  // namespace

AmpleLinks::AmpleLinks(const Fabric& fabric)
    : beside_(fabric.links().size()), first_side_(fabric.links().size(), kNoSide) {
  parts_.reserve(fabric.links().size());
  for (const Link& link : fabric.links()) parts_.push_back(link.parts);
  if (fabric.num_nodes() == 1) return;
  const std::vector<Wire> wires = fabric.wires();
  const auto is_switch = [](const Vertex& vertex) { return vertex.kind >= VertexKind::kLeaf; };
  std::map<Vertex, SwitchWires> switches;
  // Cache the last switch that was looked up. It is often needed again at once, because the two
  // directions of a cable are adjacent in `wires`.
  auto latest = switches.end();
  const auto wires_at = [&](const Vertex& vertex) -> SwitchWires& {
    if (latest == switches.end() || latest->first != vertex)
      latest = switches.try_emplace(vertex).first;
    return latest->second;
  };
  for (const Wire& wire : wires) {
    if (is_switch(wire.from)) wires_at(wire.from).out.push_back(&wire);
    if (is_switch(wire.to)) wires_at(wire.to).in.push_back(&wire);
  }
  // ECMP chooses among shortest routes. Other fabrics may take detours.
  const auto twins = fabric.hashes() ? find_twins(switches) : std::map<Vertex, Vertex>();
  const auto is_same_or_twin = [&](const Vertex& vertex, const Vertex& back) {
    return vertex == back ||
           (!twins.empty() && is_switch(vertex) && twins.at(vertex) == twins.at(back));
  };
  const auto add_side = [&](const Wire& wire, const std::vector<const Wire*>& others,
                            Vertex Wire::*other_end, const Vertex& back) {
    double capacity = 0;
    for (const Wire* other : others) {
      if (is_same_or_twin(other->*other_end, back)) continue;
      if (other->link == Wire::kNoLink) return;
      capacity += fabric.links()[other->link].capacity.value();
      if (capacity > fabric.links()[wire.link].capacity.value() * kRounding) return;
    }
    const auto side = static_cast<std::uint32_t>(sides_.size());
    if (first_side_[wire.link] == kNoSide) first_side_[wire.link] = side;
    sides_.push_back({.link = wire.link});
    sides_.back().others.reserve(others.size());
    for (const Wire* other : others) {
      if (is_same_or_twin(other->*other_end, back)) continue;
      beside_[other->link].push_back(side);
      sides_.back().others.push_back(other->link);
    }
  };
  for (const Wire& wire : wires) {
    if (wire.link == Wire::kNoLink || !is_switch(wire.from) || !is_switch(wire.to)) continue;
    add_side(wire, switches[wire.from].in, &Wire::from, wire.to);
    add_side(wire, switches[wire.to].out, &Wire::to, wire.from);
  }
}

void AmpleLinks::check(std::span<const LinkWeight> loads) {
  for (const LinkWeight& load : loads)
    for (const std::uint32_t side : beside_[load.link]) sides_[side].carried += part(load);
  for (const LinkWeight& load : loads)
    for (std::uint32_t side = first_side_[load.link];
         side < sides_.size() && sides_[side].link == load.link; ++side)
      if (part(load) > sides_[side].carried * kRounding) sides_[side].holds = false;
  for (const LinkWeight& load : loads)
    for (const std::uint32_t side : beside_[load.link]) sides_[side].carried = 0;
}

std::vector<bool> AmpleLinks::result() const {
  std::vector<bool> ample(parts_.size()), is_settled(parts_.size(), true);
  for (const Side& side : sides_)
    if (side.holds) is_settled[side.link] = false;
  for (bool changed = true; changed;) {
    changed = false;
    for (const Side& side : sides_) {
      if (!side.holds || is_settled[side.link] ||
          !std::ranges::all_of(side.others, [&](LinkId other) { return is_settled[other]; }))
        continue;
      ample[side.link] = is_settled[side.link] = changed = true;
    }
  }
  return ample;
}

}  // namespace stepcast
