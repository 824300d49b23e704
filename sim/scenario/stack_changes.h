// Tracks how a stack (a description of training software) differs from the configuration that its
// costs were fitted to.
#pragma once

#include <string>

#include "sim/scenario/stack.h"

namespace stepcast {

/// Records that the training software differs from the configuration that its costs were fitted to.
/// `change` describes the difference. This lowers the costs' confidence grade to at most
/// "transferred", and adds `sigma` to their uncertainty in quadrature.
void note_change(Stack& stack, const std::string& change, double sigma);

}  // namespace stepcast
