// Where each rank updates its part of the weights, all need the others' before they go on. This
// gathers them bucket by bucket when the next step begins, beside its first forward passes, instead
// of behind the update (ReplicaPlan::overlap_param_gather).
#pragma once

#include <utility>
#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class FirstGather {
 public:
  /// Buckets are those of the gradients. Keeps the references.
  FirstGather(StageWriter& writer, const Step& step, const StageBuffers& buffers);

  /// The first block of the step; kNone where weights are whole when it begins.
  BlockId write_block();
  /// Compute that follows waits for the weights of the graph.
  void wait_for(const GraphInstance& graph);

 private:
  /// Of weights that the same ranks share out.
  struct Bucket {
    std::vector<WeightBuffers> weights;
    std::int64_t elements = 0;
    EventId gathered = kNone;
  };
  std::vector<Bucket> buckets_of(const ChunkBuffers& chunk) const;
  void gather(const Bucket& bucket);

  StageWriter& writer_;
  const Step& step_;
  const StageBuffers& buffers_;
  std::vector<Bucket> buckets_;  ///< in the order of the forward passes
};

}  // namespace stepcast
