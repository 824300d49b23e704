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
  /// The level's bandwidths, from the simulated graph if it has these links, and otherwise from the
  /// cables of the parts list. `graph.switches` is 0 if the graph merges this level into a
  /// non-blocking switch of the level below.
  SwitchLevel graph;
  int number = 0;  ///< 1 for the switches that NICs are plugged into
  bool is_dragonfly = false;
};

/// Describes the network that connects the nodes of the first `num_gpus` GPUs of a topology.
/// Construction takes time and memory linear in the number of links.
struct NetworkSurvey {
  /// Throws Error(kInfeasible) if the topology has fewer GPUs.
  NetworkSurvey(Topology surveyed, std::int64_t num_gpus);

  /// Returns the edges of the network graph on the route between two GPUs, in order and without the
  /// detours of adaptive routing. Edges that have no simulated link are omitted.
  std::vector<GraphArc> direct_route(std::int64_t from, std::int64_t to) const;

  Topology topology;
  Fabric fabric;
  FabricGraph graph;
  std::vector<int> level_of_vertex;  ///< the network level of each graph vertex; see levels_of()
  FabricReport report;
  PartsList parts;
  std::vector<PhysicalLevel> levels;  ///< from the NICs upwards; empty for one node
};

/// Formats the switch count of a level, such as "128 leaves".
std::string level_count_text(const PhysicalLevel& level);

}  // namespace stepcast
