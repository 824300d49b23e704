#include "sim/apps/choose/search/bounds/stage_speeds.h"

#include <algorithm>
#include <cmath>

#include "sim/plan/rank_grid.h"

namespace stepcast {
namespace {

/// Returns each pipeline stage's relative speed in a cluster with several GPU models. `figure`
/// returns the device property to compare, such as peak FLOP/s. A stage gets the speed of the
/// slowest GPU model in the range from its first to its last rank.
template <typename Figure>
std::vector<double> speeds_by(const Topology& topology, const RankGrid& grid, Figure figure) {
  const std::int64_t stages = grid.size(Axis::kPipeline);
  std::vector<double> speeds(static_cast<std::size_t>(stages), INFINITY);
  RankCoordinates first, last = grid.coordinates(grid.size() - 1);
  double fastest = 0;
  std::int64_t begin = 0;
  for (const NodeGroup& group : topology.node_groups) {
    const std::int64_t end = begin + group.num_nodes * group.node.gpus;
    for (std::int64_t stage = 0; stage < stages; ++stage) {
      first[Axis::kPipeline] = last[Axis::kPipeline] = stage;
      if (grid.rank(first) >= end || grid.rank(last) < begin) continue;
      double& speed = speeds[static_cast<std::size_t>(stage)];
      speed = std::min(speed, figure(group.device));
      fastest = std::max(fastest, figure(group.device));
    }
    begin = end;
  }
  for (double& speed : speeds) speed = fastest > 0 ? std::min(speed / fastest, 1.0) : 1;
  return speeds;
}

}  // namespace

StageSpeeds stage_speeds(const Topology& topology, const Plan& plan) {
  StageSpeeds speeds;
  if (topology.has_one_device()) return speeds;
  const RankGrid grid(plan);
  speeds.by_flops = speeds_by(topology, grid, [](const Device& device) {
    return std::max(device.peak_fp16, device.peak_fp32).value();
  });
  speeds.by_bandwidth = speeds_by(
      topology, grid, [](const Device& device) { return device.memory_bandwidth.value(); });
  for (std::size_t stage = 0; stage < speeds.by_flops.size(); ++stage)
    speeds.likely.push_back(std::sqrt(speeds.by_flops[stage] * speeds.by_bandwidth[stage]));
  return speeds;
}

}  // namespace stepcast
