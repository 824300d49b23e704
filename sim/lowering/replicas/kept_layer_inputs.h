// Models the layer inputs that FSDP1 keeps in memory when weights are frozen. FSDP1 reshards a unit
// with frozen weights from a hook on the unit's input (_register_post_backward_reshard_only_hook in
// PyTorch). Under reentrant checkpointing that input is a leaf tensor, so the hook keeps the input
// and its gradient alive until the backward pass ends.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

class KeptLayerInputs {
 public:
  /// Creates the object for one forward or backward pass of a virtual stage. Keeps references to
  /// `writer` and `step`.
  KeptLayerInputs(StageWriter& writer, const Step& step, Pass pass)
      : writer_(writer),
        step_(step),
        applies_(pass == Pass::kBackward && step.adapters && step.traits.fsdp_keeps_layer_inputs &&
                 step.splits_parameters() && step.plan.recompute == Recompute::kFull &&
                 !step.takes_turns()) {}

  /// Allocates memory for the layer's retained input and input gradient. Call it after emitting the
  /// layer's kernels.
  void keep(const GraphInstance& instance) {
    const OperatorGraph& graph = instance.graph();
    if (!applies_ || !graph.recomputes) return;
    kept_.push_back(writer_.temporary("layer" + std::to_string(instance.layer) + ".input.kept",
                                      2 * graph.tensors[graph.input].elements,
                                      step_.shape.storage(), BufferCategory::kActivations));
  }
  /// Frees all retained inputs. Call it when the pass ends.
  void free_all() {
    for (const BufferId buffer : kept_) writer_.free(buffer);
  }

 private:
  StageWriter& writer_;
  const Step& step_;
  bool applies_;
  std::vector<BufferId> kept_;
};

}  // namespace stepcast
