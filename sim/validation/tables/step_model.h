// The model that the columns of a table of step times describe.
//
// The family follows from the MLP. Gated models are Llama-like (SwiGLU, RMS norm, rotary positions,
// no biases, untied embeddings), and others GPT-like (GELU, layer norm, learned positions, biases,
// tied embeddings). Models named BLOOM have ALiBi and a norm after the embedding [BigScience 2022,
// section 3.2]. An MoE model takes what no column gives (head sizes, shared experts, latent
// attention) from the shipped model of the same width, if there is one.
#pragma once

#include <string>
#include <vector>

#include "sim/validation/tables/step_row.h"

namespace stepcast {

/// Returns the model that a row of a table of step times describes. The row must have passed
/// objections_to(). Appends to `assumptions` what the row does not give. `like` is a built-in MoE
/// model of the same width that supplies missing sizes, or null.
Model model_of(const StepRow& row, const Model* like, std::vector<std::string>& assumptions);

}  // namespace stepcast
