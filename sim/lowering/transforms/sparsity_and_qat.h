// GEMMs on fake-quantized weights (quantization-aware training) or on 2:4 sparse weights.
#pragma once

#include "sim/lowering/step.h"

namespace stepcast {

/// Applies fake quantization and 2:4 sparsity (Training::smaller_weights) to the linear layers of a
/// transformer layer.
void apply_sparsity_and_qat(const Step& step, OperatorGraph& graph);

}  // namespace stepcast
