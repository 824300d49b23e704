// Compressed gradient reduction across replicas (plan/compressors.h).
#pragma once

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// Emits the compressed reduction of the gradients of `weights` across data-parallel replicas. Call
/// it while emitting the optimizer step, after the backward pass has completed every replica's
/// local gradients and before any op reads the reduced ones.
void write_compressed_sum(StageWriter& writer, const Step& step,
                          const std::vector<WeightBuffers>& weights);

}  // namespace stepcast
