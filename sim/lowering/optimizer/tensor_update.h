// Updates that need a per-tensor statistic before any weight changes, such as LAMB's norms [You et
// al. 2020, algorithm 2]. Each tensor is then a separate run, so ranks shard it individually and
// all-reduce their partial statistics. Vocabulary padding rows are included.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// The slice of a tensor that this rank updates.
struct UpdatedTensor {
  View parameters, gradients;
  std::int64_t count = 0;
  std::int64_t state = 0;  ///< element offset into each moment and the fp32 master copy
  bool whole = false;      ///< replicated across tensor-parallel ranks
  const WeightTensor* tensor = nullptr;  ///< null if a run spans several tensors
  bool of_layer = false;                 ///< belongs to a layer, not to the embedding or the head
  const ParameterGroup* group = nullptr;
};

/// Emits the update of `tensors`, which have `total` elements. Update directions overwrite the
/// gradients.
void update_tensors(StageWriter& writer, const GroupChannels& groups, const OptimizerBuffers& state,
                    std::vector<UpdatedTensor> tensors, std::int64_t total);

}  // namespace stepcast
