// Writes the optimizer's step, once gradients are summed: it clips them by their norm, updates the
// parameters (all of them, or this rank's share), and gathers the shares of the other replicas.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/optimizer/tensor_update.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/state_on_host.h"

namespace stepcast {

/// Whether 1-bit Adam exchanges its first moment instead of gradients, in a step that `compresses`.
bool sums_moments(const Step& step, bool compresses);

class OptimizerStep {
 public:
  /// Keeps the references. The gather among replicas reaches `gathered`.
  OptimizerStep(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                const GroupChannels& groups, StateOnHost& host, EventId gathered);

  /// Writes the step into the block that is open.
  void write(bool compresses);

 private:
  void clip();
  /// Computes this rank's part of the norm, of expert-parallel weights or of all others.
  void compute_norm(bool of_experts);
  void add_norm_of_experts();
  void reduce_norm(BufferId norm, Stream stream, Channel channel, EventId done);
  std::vector<UpdatedTensor> updated_tensors() const;
  void update();
  /// Returns the fp32 buffer that the tensors now have their gradients in, or kNone.
  BufferId widen_gradients(std::vector<UpdatedTensor>& tensors);
  View norm_of_all() const;
  Compute update_of(const std::vector<UpdatedTensor>& tensors) const;
  void gather_parameters();
  void gather(const std::vector<WeightBuffers>& weights);

  StageWriter& writer_;
  const Step& step_;
  const StageBuffers& buffers_;
  const GroupChannels& groups_;
  StateOnHost& host_;
  EventId gathered_, norm_reduced_;
};

}  // namespace stepcast
