// With a sharded optimizer, every rank needs the other ranks' updated weights. This all-gathers
// them bucket by bucket at the start of the next step, overlapped with its first forward passes,
// instead of after the update (ReplicaPlan::overlap_param_gather).
#pragma once

#include <utility>
#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class FirstGather {
 public:
  /// Groups the stage's weights into all-gather buckets that match the gradient buckets. Keeps
  /// references to its arguments.
  FirstGather(StageWriter& writer, const Step& step, const StageBuffers& buffers);

  /// Emits the weight all-gathers that begin a training step, and returns their block of ops.
  /// Returns kNone if the weights are already complete when the step begins.
  BlockId write_block();
  /// Makes subsequent kernels wait for the all-gather of the weights of `graph`.
  void wait_for(const GraphInstance& graph);

 private:
  /// A bucket of weights that are sharded over the same process group and all-gathered together.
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
