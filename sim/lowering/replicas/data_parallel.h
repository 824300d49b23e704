// Data-parallel gradient reduction, either in buckets overlapped with the last backward passes or
// all at once after them. The optimizer step follows (optimizer_step.h).
#pragma once

#include <span>
#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/optimizer/optimizer_step.h"
#include "sim/lowering/replicas/sharded_weights.h"
#include "sim/lowering/replicas/weight_pieces.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/state_offload.h"

namespace stepcast {

class DataParallel {
 public:
  /// Creates an object that emits a pipeline stage's gradient reduction. Keeps references to its
  /// arguments.
  DataParallel(StageWriter& writer, const Step& step, const StageBuffers& buffers,
               const GroupChannels& groups, StateOffload& host);

  /// Adds the completed gradients of `instance` (one layer, the embedding or the head) to the
  /// current gradient bucket. With `several_buckets`, starts the bucket's reduction once it is
  /// full. Call it while emitting the last microbatch's backward pass.
  void gradients_ready(const GraphInstance& instance, bool several_buckets);
  /// Starts the reduction of the gradients that remain in the buckets at the end of a virtual
  /// stage's backward pass.
  void end_of_chunk();
  /// Emits the all-reduce of the accumulated gradient shards of `graphs` across HSDP shard groups.
  /// Call it after the last microbatch has added its gradients to the shards
  /// (Step::defers_all_reduce).
  void shards_ready(std::span<const GraphInstance> graphs);

  struct UpdateBlocks {
    /// The op sequence (block) that reduces the gradients. It exists only if groups of replicas
    /// (sites) exchange the reduced gradients before the optimizer step. Otherwise it is kNone, and
    /// the blocks in `updates` include the reduction.
    BlockId sum = kNone;
    std::vector<EventId> summed = {};  ///< events that signal the end of the gradient reduction
    /// The blocks of ops for the optimizer step: one, or two (uncompressed and compressed) if
    /// gradient compression starts at a later step. Each training step runs one of them.
    std::vector<BlockId> updates = {};
  };
  /// Emits everything after the last backward pass: gradient reduction, tied-embedding reduction,
  /// norm, update and all-gather.
  UpdateBlocks write_update_blocks();

 private:
  /// A gradient bucket that is being reduced in a temporary buffer of another dtype, from which the
  /// result must be cast back.
  struct Cast {
    BufferId wire = kNone;
    std::vector<WeightBuffers> gradients;
    /// The number of gradient elements whose reduced values this rank needs.
    std::int64_t updated = 0;
  };

  BlockId write_update_block(bool compresses);
  /// Returns the events that signal that the local gradients are computed. A block of ops must wait
  /// for them if its first op reads gradients.
  std::vector<EventId> gradients_made() const;
  void sum_gradients(bool compresses);
  std::vector<CollectivePart> gradient_parts(const std::vector<WeightBuffers>& weights) const;
  std::vector<CollectivePart> wire_parts(BufferId wire,
                                         const std::vector<WeightBuffers>& weights) const;
  void reduce_bucket(std::vector<WeightBuffers>& bucket);
  void reduce(const std::vector<WeightBuffers>& weights);
  /// Makes the optimizer step wait for `summed`, the event that ends a gradient reduction.
  void await(EventId summed);
  BufferId cast_to_wire(const std::vector<WeightBuffers>& weights, std::int64_t elements);
  void cast_back(const Cast& cast);
  void finish_reduction();
  void reduce_partial_gradients();
  void reduce_tied_embedding();
  void reduce_copies();
  void sum_in_place(const std::vector<WeightPiece>& pieces, const GroupChannel& group, EventId done,
                    bool only_shards);

  StageWriter& writer_;
  const Step& step_;
  const StageBuffers& buffers_;
  const GroupChannels& groups_;
  EventId reduced_, embedding_reduced_;
  OptimizerStep optimizer_;
  EventId partial_reduced_;
  /// Events that the most recently started reductions signal.
  std::vector<EventId> summed_;
  std::vector<WeightBuffers> bucket_, expert_bucket_;
  std::vector<Cast> casts_;
};

}  // namespace stepcast
