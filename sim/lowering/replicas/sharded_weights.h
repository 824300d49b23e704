// Emits the FSDP ops in the order that chunk_steps.h specifies. A layer's sharded weights are
// all-gathered before the layer runs and released afterwards, and its gradients are reduced after
// its backward pass.
#pragma once

#include <map>
#include <queue>
#include <span>
#include <string>
#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/pipeline/chunk_steps.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/state_offload.h"

namespace stepcast {

// Hybrid sharding (HSDP): each rank holds the same shard as one rank of every other shard group.
// Gradients that were reduced within the groups are all-reduced across them.

/// All-reduces this rank's gradient shards across HSDP shard groups, after `reduced` signals the
/// end of the reduction within its group. Returns the event that signals the result, or `reduced`
/// if there is only one group.
EventId reduce_across_groups(StageWriter& writer, const Step& step, const GroupChannels& groups,
                             const std::vector<View>& parts, std::int64_t elements, Dtype dtype,
                             EventId reduced);

class ShardedWeights {
 public:
  /// Creates the writer of a stage's FSDP ops. Keeps references to its arguments.
  ShardedWeights(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                 const GroupChannels& groups, StateOffload& host);

  /// Emits one FSDP action (all-gather, wait, release, reduction or accumulation) for the virtual
  /// stage that consists of the modules `graphs`. `step` must not be a compute step (kGraph).
  void write(Pass pass, const ChunkStep& step, const std::vector<GraphInstance>& graphs);

  /// Accounts for the memory with which FSDP2 accumulates gradients in a pipeline, beside their
  /// fp32 sums. Call it after the pass that computes the weight gradients of `graph`.
  void after_weight_gradients(const GraphInstance& graph, MicrobatchRole role);

  /// The blocks that start the all-gathers of a virtual stage, wait for them, and free their
  /// results.
  struct ChunkBlocks {
    BlockId gather = kNone, wait = kNone, release = kNone;
  };
  /// Emits these blocks for the modules `graphs`, if Step::schedule_gathers_weights() holds.
  ChunkBlocks write_chunk_blocks(const std::string& name, const std::vector<GraphInstance>& graphs);

 private:
  using Graphs = std::span<const GraphInstance>;
  /// Returns the weights of the modules `graphs` whose gradients are reduced, in reverse order, as
  /// the backward pass visits them.
  static std::vector<const WeightBuffers*> weights_of(Graphs graphs);

  void gather(const ChunkStep& action, const GraphInstance& graph);
  /// Allocates the buffers for all-gathering the weights `all`, and returns the collective. All of
  /// these weights must be sharded over one process group.
  CollectiveOp gather_of(const ChunkStep& action, const std::vector<const WeightBuffers*>& all);
  /// Casts this rank's weight shard to the compute dtype, and writes it to this rank's slice of the
  /// all-gather buffer `output`.
  void copy_in(const WeightBuffers& weights, BufferId output);
  /// Waits for the all-gather of `graph`. `is_last` tells that it ends the virtual stage.
  void wait(Pass pass, const GraphInstance& graph, bool is_last);
  /// The input (this rank's shard) and output (all shards) buffers of a weight all-gather. Without
  /// quantization, they are the weight buffers themselves.
  struct Wire {
    BufferId part = kNone, all = kNone;
  };
  Wire rounded(const WeightBuffers& weights, BufferId held, std::int64_t ranks);
  void keep_second_copy(const GraphInstance& graph);
  void reduce(Graphs graphs);
  void add(Graphs graphs);
  void add_on_host(const std::vector<const WeightBuffers*>& all);
  /// Returns the input buffer of the gradient reduction. This is the gradient buffer itself, unless
  /// FSDP2 is used or the reduction has a different dtype. In those cases, emits a copy of the
  /// gradients and returns that copy.
  BufferId wire_of(const WeightBuffers& weights);

  StageWriter& writer_;
  const Step& step_;
  const GroupChannels& groups_;
  StateOffload& host_;
  /// The completion events of weight all-gathers. Successive all-gathers use them in rotation: a
  /// wait refers to an event's most recent signal, so concurrent all-gathers cannot share an event.
  std::vector<EventId> gathered_;
  EventId reduced_ = kNone;
  /// The event that signals that gradients are reduced across all HSDP shard groups.
  EventId summed_ = kNone;
  /// The rows of the word embedding's fp32 gradient that belong to other tensor-parallel ranks.
  BufferId replicated_rows_ = kNone;
  std::size_t gathers_ = 0;
  /// A queue with the completion event of each weight all-gather in flight. An entry is kNone if
  /// there is nothing to wait for.
  std::queue<EventId> pending_;
  /// The all-gather outputs of the embedding's unit, which the next wait frees.
  std::vector<BufferId> kept_staged_;
  /// Communication buffers of the gradient reduction in flight, in weights_of() order.
  std::vector<BufferId> wires_;
  /// Buffers of the quantized all-gathers in flight, by destination buffer.
  std::map<BufferId, Wire> rounded_;
};

}  // namespace stepcast
