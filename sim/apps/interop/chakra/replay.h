// Converts Chakra traces into a job for the simulation engine, and replays it on the network of a
// cluster. Kernels keep their traced durations.
#pragma once

#include <functional>
#include <string>

#include "sim/apps/interop/chakra/traced_graph.h"
#include "sim/base/messages/note.h"
#include "sim/program/job.h"
#include "sim/scenario/cluster.h"

namespace stepcast {

struct TracedJob {
  Job job;
  std::int64_t nodes = 0, cpu_nodes = 0;
  std::vector<Note> warnings;  ///< reasons not to trust the replayed time
};

/// Builds a job from the per-rank Chakra traces PREFIX.0.et, PREFIX.1.et and so on. `groups_file`
/// defaults to PREFIX.groups.json, if it exists. `roofline` is required to estimate the times of
/// kernels that have no traced duration. Throws Error: kIo, kInput for traces that are inconsistent
/// or never finish, kUnsupported for trace nodes that the simulator cannot model.
TracedJob read_chakra(const std::string& prefix, std::string groups_file = {},
                      const std::function<void(std::size_t done, std::size_t ranks)>& progress = {},
                      const std::optional<Roofline>& roofline = {});

/// Returns the peak 16-bit FLOP/s and the memory bandwidth of `device`, or nothing if it has no
/// 16-bit peak.
std::optional<Roofline> roofline_of(const Device& device);

/// Returns a scenario that replays `traced` on the cluster `topology`, which is a built-in name or
/// a file path. Rank r runs on GPU r, and CPU overhead is not simulated. Throws the errors of
/// load_cluster(), Error(kInfeasible) if there are more ranks than GPUs, and Error(kUnsupported) if
/// the cluster has several device types.
Scenario replayed_scenario(TracedJob traced, const std::string& name, const std::string& topology,
                           const Library& library);

}  // namespace stepcast
