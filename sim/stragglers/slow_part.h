// Stragglers: modifies a scenario so that one GPU, one node or its NICs are slower.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/stepcast.h"

namespace stepcast {

struct SlowPart {
  enum class What : std::uint8_t {
    kGpu,   ///< kernels of the ranks on it
    kNode,  ///< kernels of all its ranks
    kNic,   ///< all NICs of a node
  };
  What what{};
  std::int64_t index = 0;  ///< global index, in rank order
  double factor = 1;       ///< slowdown factor
};

/// Reads "gpu 5 = 1.3", "node 2 = 1.1" or "nic 2 = 4", with or without blanks. Throws
/// Error(kInput).
SlowPart read_slow_part(const std::string& text);
/// Formats a straggler as read_slow_part() reads it: "gpu 5 = 1.3".
std::string to_text(const SlowPart& part);

/// A scenario and its simulation options with stragglers applied. with_slow_parts() multiplies
/// factors for the same component, and throws Error(kInput) for one that the job does not have.
struct SlowCluster {
  Scenario scenario;
  SimulateOptions options;
};
SlowCluster with_slow_parts(Scenario scenario, SimulateOptions options,
                            std::span<const SlowPart> parts);

/// Returns one group per node, from the job's first node to its last.
std::vector<NodeGroup> single_nodes(const Topology& topology, std::int64_t num_gpus);

}  // namespace stepcast
