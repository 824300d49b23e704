// The data that `stepcast topology` reports about a cluster, and its answers.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "sim/base/answer/answer.h"
#include "sim/topology/survey.h"
#include "sim/topology/switchgear.h"
#include "sim/topology/upkeep.h"

namespace stepcast::cli {

struct RouteHop {
  std::string name;
  Link link;
};

struct ShownRoute {
  std::int64_t from = 0, to = 0;
  std::vector<RouteHop> hops;

  BytesPerSec slowest() const {
    BytesPerSec slowest;
    for (const RouteHop& hop : hops)
      if (slowest == BytesPerSec{} || hop.link.capacity < slowest) slowest = hop.link.capacity;
    return slowest;
  }
};

struct TopologyView {
  /// `route_ends` is the value of --route: the two GPUs between which to show the route, or empty.
  /// Throws Error(kUsage) for any other value.
  TopologyView(Topology topology, std::int64_t gpus, const std::string& route_ends);

  /// Returns the bisection bandwidth, divided by the number of GPUs in the smaller half.
  BytesPerSec bisection_per_gpu() const;

  NetworkSurvey survey;
  Switchgear gear;
  Upkeep running;
  ShownRoute route;
};

/// Returns each GPU model of the nodes with the first `ranks` ranks, and its number of GPUs.
std::vector<std::pair<std::string, std::int64_t>> counted_devices(const Topology& topology,
                                                                  std::int64_t ranks);

/// In both answers, the CSV is the parts list. The arguments must outlive the answer.
Answer view_answer(const TopologyView& view);
/// Returns only the parts list of the first `gpus` GPUs.
Answer parts_answer(const Topology& topology, std::int64_t gpus, const PartsList& parts);

}  // namespace stepcast::cli
