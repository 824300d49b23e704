// Combines two descriptions of a network: the simulated link graph with its analysis, and the list
// of physical parts.
#pragma once

#include <string>
#include <vector>

#include "sim/topology/inspect.h"
#include "sim/topology/parts/parts_list.h"

namespace stepcast {

/// One level of physical switches in the network.
struct PhysicalLevel {
  std::string name;  ///< the level's label, such as "leaf", "spine", "core", "router" or "level 4"
  std::int64_t switches = 0;
  /// The bandwidths of this switch level. They come from the simulated network graph if it contains
  /// the level's links, and otherwise from the cables in the bill of materials. `graph.switches` is
  /// 0 if the simulation merges this level and the one below into a non-blocking switch.
  SwitchLevel graph;
  int number = 0;  ///< the tier number, starting at 1 for the switches that the NICs connect to
  bool is_dragonfly = false;
};

/// Describes the network that connects the nodes of the first `num_gpus` GPUs of a topology.
/// Construction takes time and memory linear in the number of links.
struct NetworkSurvey {
  /// Throws Error(kInfeasible) if the topology has fewer than `num_gpus` GPUs.
  NetworkSurvey(Topology surveyed, std::int64_t num_gpus);

  /// Returns the edges of the network graph on the route between two GPUs, in order and without the
  /// detours of adaptive routing. Edges that have no simulated link are omitted.
  std::vector<GraphArc> direct_route(std::int64_t from, std::int64_t to) const;

  Topology topology;
  Fabric fabric;
  FabricGraph graph;
  /// The switch tier of each graph vertex: 0 for a NIC, 1 for the switches that NICs connect to,
  /// and so on (see levels_of()).
  std::vector<int> level_of_vertex;
  FabricReport report;
  PartsList parts;
  /// The switch tiers, starting with the one that the NICs connect to; empty for a single node.
  std::vector<PhysicalLevel> levels;
};

/// Formats the switch count of a level, such as "128 leaves".
std::string level_count_text(const PhysicalLevel& level);

}  // namespace stepcast
