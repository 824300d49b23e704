// Tracks how a stack differs from its fitted configuration.
#pragma once

#include <string>

#include "sim/scenario/stack.h"

namespace stepcast {

/// Records that the stack differs from its fitted configuration: its grade becomes `transferred` at
/// best, and `sigma` is added to its uncertainty in quadrature.
void note_change(Stack& stack, const std::string& change, double sigma);

}  // namespace stepcast
