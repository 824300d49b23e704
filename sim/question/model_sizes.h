// Finds or builds a model by its size alone, as in --model 7b.
#pragma once

#include <string>

#include "sim/base/messages/notes.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Resolves a model size such as "7b" to a dense model, and records the choice in `notes`. Returns
/// the name of a common shipped model of that size if there is one. Otherwise returns the JSON text
/// of a Llama 3 style model whose parameter count is within 2 % of the size. An MoE size such as
/// "30b-a3b" or "8x7b" selects a shipped MoE model. Returns "" for any other `name`. Throws
/// Error(kInput) for a size below 50 M or above 10 T.
std::string model_of_size(const std::string& name, const Library& library, Notes& notes);

}  // namespace stepcast
