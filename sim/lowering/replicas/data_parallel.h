// What replicas do together: gradients are summed, in buckets beside the last backward passes or in
// one piece after them. The optimizer's step follows (optimizer_step.h).
#pragma once

#include <span>
#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/optimizer/optimizer_step.h"
#include "sim/lowering/replicas/shard_groups.h"
#include "sim/lowering/replicas/weight_pieces.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/state_on_host.h"

namespace stepcast {

class DataParallel {
 public:
  /// Keeps the references.
  DataParallel(StageWriter& writer, const Step& step, const StageBuffers& buffers,
               const GroupChannels& groups, StateOnHost& host);

  /// Inside a backward block of the last microbatch: the gradients of `instance` are complete.
  /// Starts a bucket when enough have gathered, if the chunk may have several.
  void gradients_ready(const GraphInstance& instance, bool several_buckets);
  /// Starts what is left of the chunk.
  void end_of_chunk();
  /// All-reduces the accumulated shards of these graphs between shard groups, once the last
  /// microbatch has added to them (Step::defers_all_reduce).
  void shards_ready(std::span<const GraphInstance> graphs);

  struct UpdateBlocks {
    /// The sum of gradients is a block of its own where sites exchange it before the update.
    BlockId sum = kNone;
    std::vector<EventId> summed = {};  ///< reached when that block's collectives have ended
    /// There are two where gradients are compressed from some step on, and each step runs one.
    std::vector<BlockId> updates = {};
  };
  /// After the last backward pass: reduction, tied embedding, norm, update, gather.
  UpdateBlocks write_update_blocks();

 private:
  /// A bucket under way whose wire copy must be cast back.
  struct Cast {
    BufferId wire = kNone;
    std::vector<WeightBuffers> gradients;
    std::int64_t updated = 0;  ///< elements of which this rank needs the sum
  };

  BlockId write_update_block(bool compresses);
  /// Returns what a block waits for whose first op reads gradients.
  std::vector<EventId> gradients_made() const;
  void sum_gradients(bool compresses);
  std::vector<CollectivePart> gradient_parts(const std::vector<WeightBuffers>& weights) const;
  std::vector<CollectivePart> wire_parts(BufferId wire,
                                         const std::vector<WeightBuffers>& weights) const;
  void reduce_bucket(std::vector<WeightBuffers>& bucket);
  void reduce(const std::vector<WeightBuffers>& weights);
  /// The update will wait for the event.
  void await(EventId summed);
  BufferId cast_to_wire(const std::vector<WeightBuffers>& weights, std::int64_t elements);
  void cast_back(const Cast& cast);
  void finish_reduction();
  void reduce_partial_gradients();
  void reduce_tied_embedding();
  void reduce_copies();
  void sum_in_place(const std::vector<WeightPiece>& pieces, Stream stream, Channel channel,
                    EventId done);

  StageWriter& writer_;
  const Step& step_;
  const StageBuffers& buffers_;
  const GroupChannels& groups_;
  EventId reduced_, embedding_reduced_;
  OptimizerStep optimizer_;
  EventId partial_reduced_;
  ShardGroups shard_groups_;
  std::vector<EventId> summed_;  ///< reached by the last reductions that were started
  std::vector<WeightBuffers> bucket_, expert_bucket_;
  std::vector<Cast> casts_;
};

}  // namespace stepcast
