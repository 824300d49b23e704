// Emits 1-bit Adam [Tang et al. 2021, algorithm 1] in its compression phase, in which the second
// moments are frozen. Data-parallel replicas all-reduce their sign-compressed first moments instead
// of their gradients.
#pragma once

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// Emits a 1-bit Adam step, which replaces both the gradient reduction and the ordinary optimizer
/// step. Gradients must be fp32.
void write_one_bit_adam(StageWriter& writer, const Step& step, const StageBuffers& buffers);

}  // namespace stepcast
