// What a model chunk does in a pass beside the steps of its graphs: which graph comes when, and,
// where ranks share out their weights, when those are gathered and released, and gradients reduced.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/lowering/step.h"

namespace stepcast {

struct ChunkStep {
  enum class Kind : std::uint8_t {
    kGraph,            ///< all steps of the graph
    kGatherWeights,    ///< begins to; takes their memory
    kWaitForWeights,   ///< until they are there
    kReleaseWeights,   ///< gives their memory back
    kTakeGradients,    ///< memory for all gradients of the graph's weights
    kReduceGradients,  ///< begins to
    kAddGradients,     ///< waits, adds this rank's part to its sum, and gives the memory back
  };
  Kind kind{};
  std::size_t graph = 0;  ///< of the chunk
  std::size_t count = 1;  ///< of graphs from there on: gradients that are reduced together
};

struct GraphWeights {
  std::int64_t trained = 0;
  /// Frozen layers before all trained ones have no backward pass, and an embedding launches no
  /// kernel there if its weight gradient has a pass of its own.
  bool read_backward = true;
};

/// The order of a pass over graphs with such weights. Shared-out weights are gathered for
/// one graph at a time, those of ReplicaPlan::prefetch further ones while it works (FSDP2: a gather
/// waits for the copy-out of the one before it, not for its layer), and released behind it.
/// Gradients are reduced behind every graph, or every few that make a bucket, while the next one
/// works; one reduction is under way at a time.
std::vector<ChunkStep> chunk_steps(Pass pass, const std::vector<GraphWeights>& weights,
                                   const Step& step);

}  // namespace stepcast
