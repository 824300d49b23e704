// Compressed gradient reduction across replicas (plan/compressors.h).
#pragma once

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// Emits the reduction. Call it inside the update block, before any op reads the reduced gradients,
/// when the backward pass is complete and every replica has its local gradients.
void write_compressed_sum(StageWriter& writer, const Step& step,
                          const std::vector<WeightBuffers>& weights);

}  // namespace stepcast
