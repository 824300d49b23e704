// Weights of which every rank keeps a part: gathered for a graph while it works, its gradients
// reduced behind it. What chunk_steps.h lists, in ops.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "sim/lowering/pipeline/chunk_steps.h"
#include "sim/lowering/replicas/shard_groups.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/transforms/state_on_host.h"

namespace stepcast {

class SharedWeights {
 public:
  /// Keeps the references.
  SharedWeights(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                const GroupChannels& groups, StateOnHost& host);

  /// All but kGraph, for a chunk with these graphs.
  void write(Pass pass, const ChunkStep& step, const std::vector<GraphInstance>& graphs);

 private:
  using Graphs = std::span<const GraphInstance>;
  /// Returns the trained weights of the graphs, the last first, as backward passes come to them.
  static std::vector<const WeightBuffers*> weights_of(Graphs graphs);

  void gather(Pass pass, const GraphInstance& graph);
  /// Takes the buffers of the gather, and returns it. The weights have the same sharers.
  CollectiveOp gather_of(Pass pass, const std::vector<const WeightBuffers*>& all);
  void wait(Pass pass, const GraphInstance& graph);
  /// Weights as they travel: a rank's part, and all parts. The same buffers where nothing is
  /// rounded.
  struct Wire {
    BufferId part = kNone, all = kNone;
  };
  Wire rounded(const WeightBuffers& weights, BufferId held, std::int64_t ranks);
  void keep_second_copy(const GraphInstance& graph);
  void take_gradients(const GraphInstance& graph);
  void reduce(Graphs graphs);
  void add(Graphs graphs);
  void add_on_host(const std::vector<const WeightBuffers*>& all);
  /// Where gradients travel in another type than they are made in: a copy for the way.
  BufferId wire_of(const WeightBuffers& weights);

  StageWriter& writer_;
  const Step& step_;
  const GroupChannels& groups_;
  ShardGroups shard_groups_;
  StateOnHost& host_;
  /// Of the gathers that are under way at once, by turns: an event means its latest signal.
  std::vector<EventId> gathered_;
  EventId reduced_ = kNone;
  EventId summed_ = kNone;  ///< over all shard groups
  std::size_t gathers_ = 0, waits_ = 0;
  std::vector<BufferId> wires_;       ///< of the reduction under way, as weights_of()
  std::map<BufferId, Wire> rounded_;  ///< under way, by the buffer that they are gathered in
};

}  // namespace stepcast
