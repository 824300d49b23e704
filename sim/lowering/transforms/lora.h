// Adds LoRA adapters to an operator graph [Hu et al. 2021].
#pragma once

#include "sim/lowering/step.h"

namespace stepcast {

/// Applies the LoRA configuration `step.adapters` to `graph`: freezes the base weights, adds the
/// adapters' operators and weights, and quantizes the frozen matrices for QLoRA. Does nothing
/// without adapters. The frozen weights keep their gradient kernels until leave_out_gradients()
/// removes them.
void apply_adapters(const Step& step, OperatorGraph& graph);

}  // namespace stepcast
