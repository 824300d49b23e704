// Emits the ops for the steps of chunk_steps.h: sharded weights are all-gathered while their graph
// runs, and their gradients are reduced after it.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "sim/lowering/pipeline/chunk_steps.h"
#include "sim/lowering/replicas/shard_groups.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/transforms/state_offload.h"

namespace stepcast {

class ShardedWeights {
 public:
  /// Keeps references to its arguments.
  ShardedWeights(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                 const GroupChannels& groups, StateOffload& host);

  /// Emits a step of any kind except kGraph, for a chunk with `graphs`.
  void write(Pass pass, const ChunkStep& step, const std::vector<GraphInstance>& graphs);

 private:
  using Graphs = std::span<const GraphInstance>;
  /// Returns the trainable weights of the graphs in reverse order, as the backward pass visits
  /// them.
  static std::vector<const WeightBuffers*> weights_of(Graphs graphs);

  void gather(Pass pass, const GraphInstance& graph);
  /// Allocates the buffers of an all-gather and returns the op. The weights must have the same
  /// shard group.
  CollectiveOp gather_of(Pass pass, const std::vector<const WeightBuffers*>& all);
  void wait(Pass pass, const GraphInstance& graph);
  /// Communication buffers for a rank's shard and for all shards. Without quantization, they are
  /// the weight buffers themselves.
  struct Wire {
    BufferId part = kNone, all = kNone;
  };
  Wire rounded(const WeightBuffers& weights, BufferId held, std::int64_t ranks);
  void keep_second_copy(const GraphInstance& graph);
  void take_gradients(const GraphInstance& graph);
  void reduce(Graphs graphs);
  void add(Graphs graphs);
  void add_on_host(const std::vector<const WeightBuffers*>& all);
  /// Returns a communication buffer for gradients that are reduced in a different dtype than they
  /// are computed in.
  BufferId wire_of(const WeightBuffers& weights);

  StageWriter& writer_;
  const Step& step_;
  const GroupChannels& groups_;
  ShardGroups shard_groups_;
  StateOffload& host_;
  /// Events of the concurrent all-gathers, used in rotation because an event refers to its latest
  /// signal.
  std::vector<EventId> gathered_;
  EventId reduced_ = kNone;
  EventId summed_ = kNone;  ///< signaled after the reduction across all shard groups
  std::size_t gathers_ = 0, waits_ = 0;
  std::vector<BufferId> wires_;       ///< buffers of the reduction in flight, in weights_of() order
  std::map<BufferId, Wire> rounded_;  ///< all-gathers in flight, by destination buffer
};

}  // namespace stepcast
