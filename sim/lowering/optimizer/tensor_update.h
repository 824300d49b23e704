// Updates that need a figure of each whole tensor before any of its weights moves: LAMB's norms
// [You et al. 2020, algorithm 2]. Every tensor is a run of its own then, so that ranks share out
// each, and add up what they know of it in between. Rows that pad a vocabulary count, too.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// What this rank updates of a tensor.
struct UpdatedTensor {
  View parameters, gradients;
  std::int64_t count = 0;
  std::int64_t state = 0;  ///< element of each moment, and of the fp32 copy, where its own begin
  bool whole = false;      ///< tensor-parallel ranks hold the same
  const WeightTensor* tensor = nullptr;  ///< null where runs are not of single tensors
  bool of_layer = false;                 ///< not of the embedding or the head
  const ParameterGroup* group = nullptr;
};

/// `total` elements in all tensors. Directions take the place of the gradients.
void update_tensors(StageWriter& writer, const GroupChannels& groups, const OptimizerBuffers& state,
                    std::vector<UpdatedTensor> tensors, std::int64_t total);

}  // namespace stepcast
