// The schedule of a virtual stage (chunk) within a pass: the order of its layers' graphs and, with
// sharded weights, when weights are all-gathered and released and when gradients are reduced.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/lowering/step.h"

namespace stepcast {

struct ChunkStep {
  enum class Kind : std::uint8_t {
    kGraph,            ///< runs the graph's kernels and collectives
    kGatherWeights,    ///< allocates the weights and starts their all-gather
    kWaitForWeights,   ///< waits for the all-gather
    kReleaseWeights,   ///< frees the gathered weights
    kReduceGradients,  ///< starts the gradient reduction
    /// Waits for the gradient reduction, adds this rank's shard to its accumulated gradients, and
    /// frees the unsharded gradients.
    kAddGradients,
  };
  Kind kind{};
  std::size_t graph = 0;  ///< index of the graph within its virtual stage
  std::size_t count = 1;  ///< number of graphs, from `graph` on, that are reduced together
};

struct GraphWeights {
  std::int64_t trained = 0;
  /// Whether the backward pass reads this module's weights. It is false for frozen layers that
  /// precede all trainable ones, since they have no backward pass. It is also false for an
  /// embedding whose weight gradient is computed in a separate pass.
  bool read_backward = true;
  bool holds_head = false;  ///< The embedding's FSDP unit includes the head.
};

/// Returns the order of compute, all-gathers and reductions in one pass over a virtual stage;
/// `weights` has one entry per graph (layer, embedding or head). Sharded weights are all-gathered
/// for one graph at a time and released after it. ReplicaPlan::prefetch further graphs are gathered
/// while it computes (as in FSDP2, an all-gather waits for the previous one's copy-out, not for its
/// layer). Gradients are reduced after every graph, or every bucket of graphs, overlapped with the
/// next graph. One reduction is in flight at a time.
std::vector<ChunkStep> chunk_steps(Pass pass, const std::vector<GraphWeights>& weights,
                                   const Step& step, MicrobatchRole role);

}  // namespace stepcast
