// Tracks how a stack (a description of training software) differs from the configuration that its
// costs were fitted to.
#pragma once

#include <string>

#include "sim/scenario/stack.h"

namespace stepcast {

/// Records that the training software differs by `change` from the configuration that its modeled
/// costs were fitted to. This caps the confidence grade of the costs at `transferred`, and adds
/// `sigma` to their uncertainty in quadrature.
void note_change(Stack& stack, const std::string& change, double sigma);

}  // namespace stepcast
