// Weights as products of 8 and 4 bits read them. Their copies are made in the first forward pass of
// a step and kept (Transformer Engine's is_first_microbatch); where ranks share the weights out,
// each pass makes them anew of what it gathered.
#pragma once

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class ScaledWeights {
 public:
  /// Keeps the references.
  ScaledWeights(StageWriter& writer, const Step& step, const GroupChannels& groups);

  /// Whether the first forward pass of a step does more than the others.
  bool are_made_once() const { return step_.shape.scales_products() && !step_.splits_parameters(); }
  /// Before the kernels of the graph.
  void make(const GraphInstance& graph, Pass pass, bool first_of_step);
  /// Behind them.
  void give_back(const GraphInstance& graph, Pass pass);
  /// As a pass begins: delayed scales come from maxima that tensor-parallel ranks have in common.
  void share_maxima(const ChunkBuffers& chunk, Pass pass);

 private:
  void cast(const WeightBuffers& weights, const Weight& weight);

  StageWriter& writer_;
  const Step& step_;
  const GroupChannels& groups_;
  BufferId maxima_ = kNone;
};

}  // namespace stepcast
