#include "sim/interop/chakra/replay.h"

#include <algorithm>

namespace stepcast {

std::optional<Roofline> roofline_of(const Device& device) {
  const FlopsPerSec peak = std::max(device.peak_bf16, device.peak_fp16);
  if (peak == FlopsPerSec(0)) return {};
  return Roofline{.flops = peak, .bandwidth = device.memory_bandwidth};
}

Simulation replay(const TracedJob& traced, const Cluster& cluster) {
  const Topology& topology = cluster.topology;
  const std::int64_t ranks = std::ssize(traced.job.ranks);
  if (ranks > topology.num_gpus())
    throw Error(ErrorKind::kInfeasible,
                "the trace has " + std::to_string(ranks) + " ranks, and " + topology.name +
                    " has " + std::to_string(topology.num_gpus()) + " GPUs; use a larger cluster");
  if (!topology.has_one_device())
    throw Error(
        ErrorKind::kUnsupported,
        topology.name +
            " has several device types, which replay does not support; use a homogeneous cluster");
  DeviceProfile profile = cluster.device_profile;
  profile.points = traced.kernels;
  StackProfile stack;
  stack.captured = true;
  const CostModel costs(topology.device, profile, cluster.network_profile, stack);
  return simulate(traced.job, Fabric(topology, ranks), costs, with_sharing({}, topology, ranks));
}

}  // namespace stepcast
