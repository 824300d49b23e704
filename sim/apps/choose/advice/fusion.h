// Imitates torch.compile in a recorded step. Connected operators between two library calls, such as
// GEMMs, are fused into one kernel, whose intermediate results cause no memory traffic.
#pragma once

#include <functional>

#include "sim/apps/choose/advice/editable_step.h"

namespace stepcast::advice {

/// Returns whether compiled code would run the operator at a position of a forward pass or of its
/// recomputation.
using IsCompiled = std::function<bool(const EditableStep& step, Position at)>;

/// Fuses the operators for which `is_compiled` holds, and those of their backward pass.
void compile_operators(EditableStep& step, const IsCompiled& is_compiled);

}  // namespace stepcast::advice
