// Emits optimizer updates that need a statistic of each whole tensor before they change any weight,
// such as LAMB's norms [You et al. 2020, algorithm 2]. With these optimizers, each tensor occupies
// a separate range of the flat weight buffer and is sharded separately. The ranks all-reduce the
// statistics of their shards. The statistics include the padding rows of the vocabulary.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// The slice of a weight tensor that this rank's optimizer updates.
struct UpdatedTensor {
  View parameters, gradients;
  std::int64_t count = 0;
  /// The slice's element offset in each moment buffer and in the fp32 master weights.
  std::int64_t state = 0;
  bool whole = false;                    ///< replicated across tensor-parallel ranks
  const WeightTensor* tensor = nullptr;  ///< null if the slice spans several tensors
  bool of_layer = false;                 ///< belongs to a layer, not to the embedding or the head
  const ParameterGroup* group = nullptr;
};

/// Returns the elementwise update `kernel` of all `tensors`, which have `moments` moments each.
/// `norm` is the global gradient norm, if gradients are clipped.
Compute fused_update(const Kernel& kernel, std::int64_t moments, const OptimizerBuffers& state,
                     const View& norm, const std::vector<UpdatedTensor>& tensors);

/// Emits an optimizer update that needs per-tensor norms, such as LAMB's, for `tensors`, which have
/// `total` elements. The update directions are stored in the gradient buffers, so the gradients are
/// overwritten.
void update_tensors(StageWriter& writer, const GroupChannels& groups, const OptimizerBuffers& state,
                    std::vector<UpdatedTensor> tensors, std::int64_t total);

}  // namespace stepcast
