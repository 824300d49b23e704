// 1-bit Adam [Tang et al. 2021, algorithm 1], once second moments stand still: what replicas sum is
// their first moment, by signs alone, and gradients stay where they were made.
#pragma once

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// In place of a sum of gradients and the optimizer's step. Gradients are fp32.
void write_one_bit_adam(StageWriter& writer, const Step& step, const StageBuffers& buffers);

}  // namespace stepcast
