// The schedule of a model chunk within a pass: the order of its graphs and, with sharded weights,
// when weights are all-gathered and released and when gradients are reduced.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/lowering/step.h"

namespace stepcast {

struct ChunkStep {
  enum class Kind : std::uint8_t {
    kGraph,            ///< all steps of the graph
    kGatherWeights,    ///< allocates the weights and starts their all-gather
    kWaitForWeights,   ///< waits for the all-gather
    kReleaseWeights,   ///< frees the gathered weights
    kTakeGradients,    ///< allocates the gradients of all of the graph's weights
    kReduceGradients,  ///< starts the reduction
    kAddGradients,     ///< waits, accumulates this rank's shard, and frees the gradients
  };
  Kind kind{};
  std::size_t graph = 0;  ///< index in the chunk
  std::size_t count = 1;  ///< number of graphs, from `graph` on, that are reduced together
};

struct GraphWeights {
  std::int64_t trained = 0;
  /// Frozen layers before all trained ones have no backward pass, and an embedding launches no
  /// kernel there if its weight gradient has a pass of its own.
  bool read_backward = true;
};

/// Returns the steps of a pass over graphs with `weights`. Sharded weights are all-gathered for one
/// graph at a time and released after it. ReplicaPlan::prefetch further graphs are gathered while
/// it computes (as in FSDP2, an all-gather waits for the previous one's copy-out, not for its
/// layer). Gradients are reduced after every graph, or every bucket of graphs, overlapped with the
/// next graph. One reduction is in flight at a time.
std::vector<ChunkStep> chunk_steps(Pass pass, const std::vector<GraphWeights>& weights,
                                   const Step& step);

}  // namespace stepcast
