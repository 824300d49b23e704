// Emits the optimizer step that follows the gradient reduction: clips gradients by their norm,
// updates the parameters (all, or this rank's shard), and all-gathers the other replicas' shards.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/optimizer/tensor_update.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/state_offload.h"

namespace stepcast {

/// Returns whether replicas reduce Adam's first moment instead of gradients (1-bit Adam).
/// `compresses` is whether gradient compression is active in this training step.
bool sums_moments(const Step& step, bool compresses);

class OptimizerStep {
 public:
  /// Creates the emitter of a pipeline stage's optimizer step. The all-gather of the updated
  /// weights signals the event `gathered`. The reference arguments must outlive this object.
  OptimizerStep(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                const GroupChannels& groups, StateOffload& host, EventId gathered);

  /// Emits the optimizer step into the writer's current block (op sequence). `compresses` is
  /// whether gradient compression is active in this training step.
  void write(bool compresses);

 private:
  void clip();
  /// Emits the kernel for this rank's partial gradient norm. It covers the expert-parallel weights
  /// if `of_experts` is set, and all other weights otherwise.
  void compute_norm(bool of_experts);
  void add_norm_of_experts();
  void reduce_norm(BufferId norm, Stream stream, Channel channel, EventId done);
  std::vector<UpdatedTensor> updated_tensors() const;
  void update();
  /// Sets Program::evictable for a paged optimizer, and emits the time of paging if it must page.
  /// The paged state is the moments and the state that update() declared from `first_of_update` on.
  void page_moments(BufferId first_of_update);
  void update_elementwise(const std::vector<UpdatedTensor>& tensors);
  /// Casts 16-bit gradients to a temporary fp32 buffer for LAMB and Adafactor, and points `tensors`
  /// at it. Returns that buffer, or kNone if no cast is needed.
  BufferId widen_gradients(std::vector<UpdatedTensor>& tensors);
  View norm_of_all() const;
  Compute update_of(const std::vector<UpdatedTensor>& tensors) const;
  void gather_parameters();

  StageWriter& writer_;
  const Step& step_;
  const StageBuffers& buffers_;
  const GroupChannels& groups_;
  StateOffload& host_;
  EventId gathered_, norm_reduced_;
};

}  // namespace stepcast
