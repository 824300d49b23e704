// The constraints that a model's components (model.parts, such as a vision encoder) place on a
// plan.
#pragma once

#include <string>
#include <vector>

#include "sim/base/error.h"
#include "sim/plan/plan.h"

namespace stepcast {

struct Model;

/// Checks the plan and the sequence length against the limits of the model's components, and
/// returns the problems found.
std::vector<Problem> check_composition(const Model& model, const Plan& plan,
                                       const Training& training);

/// Returns the global batch size for messages: "2048 x 4096 tokens", or "256 images" for a model
/// whose samples have no tokens.
std::string batch_text(const Model& model, const Training& training);

}  // namespace stepcast
