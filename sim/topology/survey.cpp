#include "sim/topology/survey.h"

#include <algorithm>
#include <map>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/topology/levels.h"

namespace stepcast {
namespace {

/// Returns the switch levels of a parts list, with bandwidths computed from the listed cables.
std::vector<PhysicalLevel> listed_levels(const PartsList& parts) {
  std::vector<PhysicalLevel> levels;
  for (const std::int64_t count : parts.switches_by_level())
    levels.push_back({.name = "", .switches = count, .graph = {}});
  // Name each level after the first SwitchTier listed for it, such as "leaf". Later entries for the
  // level, such as "inside leaf", may describe the internal switches of a larger logical switch.
  for (const SwitchTier& tier : parts.switches) {
    PhysicalLevel& level = levels[static_cast<std::size_t>(tier.level - 1)];
    if (level.number > 0) continue;
    level.name = tier.name;
    level.number = tier.level;
    level.is_dragonfly = tier.is_dragonfly;
  }
  const auto level_of = [&](const CableEnds& ends) {
    return ends.switches ? static_cast<std::size_t>(parts.switches[*ends.switches].level) : 0;
  };
  for (const CableTier& tier : parts.cables) {
    const std::size_t low = level_of(std::ranges::min(tier.ends, {}, level_of));
    const std::size_t high = level_of(std::ranges::max(tier.ends, {}, level_of));
    const BytesPerSec all = tier.speed * static_cast<double>(tier.count);
    if (low == high) {
      if (tier.is_simulated) levels[low - 1].graph.to_peers += all * 2.0;
      continue;
    }
    levels[high - 1].graph.from_below += all;
    if (low > 0) levels[low - 1].graph.to_above += all;
  }
  for (PhysicalLevel& level : levels)
    if (level.graph.to_above > BytesPerSec{})
      level.graph.oversubscription = level.graph.from_below / level.graph.to_above;
  return levels;
}

std::vector<PhysicalLevel> physical_levels(const PartsList& parts,
                                           const std::vector<SwitchLevel>& simulated) {
  std::vector<PhysicalLevel> levels = listed_levels(parts);
  // Count the simulated levels that have physical switches. A dragonfly's hub level has none: it
  // exists only in the simulated graph, to model cables.
  const auto real = static_cast<std::size_t>(
      std::ranges::find(simulated, 0, &SwitchLevel::switches) - simulated.begin());
  const std::size_t shared = std::min(levels.size(), real);
  for (std::size_t i = 0; i < shared; ++i) {
    SwitchLevel& level = levels[i].graph;
    const SwitchLevel listed = std::exchange(level, simulated[i]);
    if (i + 1 < shared) continue;
    // This is the highest switch level that is in both the simulated network and the parts list.
    // The simulated links above it do not match the hardware, so take the uplink bandwidth and
    // oversubscription from the parts list.
    level.to_above = listed.to_above;
    level.oversubscription = listed.oversubscription;
    if (real < simulated.size()) level.to_peers = listed.to_peers;
  }
  return levels;
}

}  // namespace

NetworkSurvey::NetworkSurvey(Topology surveyed, std::int64_t num_gpus)
    : topology(std::move(surveyed)),
      fabric(topology, num_gpus),
      graph(graph_of(fabric, false)),
      level_of_vertex(levels_of(graph, topology)),
      report(inspect(fabric, graph, level_of_vertex)),
      parts(list_parts(topology, num_gpus)),
      levels(physical_levels(parts, report.levels)) {}

std::vector<GraphArc> NetworkSurvey::direct_route(std::int64_t from, std::int64_t to) const {
  const Fabric* direct = &fabric;
  while (direct->fewer_detours() != nullptr) direct = direct->fewer_detours();
  std::vector<LinkId> path;
  direct->route(from, to, path);
  // Keep only the first stripe of a route that is striped over several NICs.
  const auto joins_nodes = [&](LinkId link) {
    return fabric.links()[link].kind >= LinkKind::kSlotUp;
  };
  if (const auto first = std::ranges::find_if(path, joins_nodes); first != path.end()) {
    const auto second = std::find_if(first + 1, path.end(), [&](LinkId link) {
      return fabric.links()[link].kind == fabric.links()[*first].kind;
    });
    path.erase(std::remove_if(second, path.end(), joins_nodes), path.end());
  }
  // Remove duplicates: with adaptive routing, a path lists a link once for each subflow that uses
  // it.
  path.erase(std::unique(path.begin(), path.end()), path.end());
  std::vector<bool> is_on_path(fabric.links().size());
  for (const LinkId link : path) is_on_path[link] = true;
  std::map<LinkId, GraphArc> arc_of;
  for (const GraphArc& arc : graph.arcs)
    if (arc.link != Wire::kNoLink && is_on_path[arc.link]) arc_of.emplace(arc.link, arc);
  std::vector<GraphArc> arcs;
  for (const LinkId link : path) arcs.push_back(arc_of.at(link));
  return arcs;
}

std::string level_count_text(const PhysicalLevel& level) {
  if (level.number == 1 && !level.is_dragonfly && level.switches != 1)
    return std::to_string(level.switches) + " leaves";
  // Append "switch" only above level 2, because "leaf", "router" and "spine" are already names of
  // switches.
  return counted(level.switches, level.number <= 2 ? level.name : level.name + " switch");
}

}  // namespace stepcast
