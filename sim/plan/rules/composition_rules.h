// Which plans a model made of parts can run, beside the rules for all models.
#pragma once

#include <string>
#include <vector>

#include "sim/base/error.h"
#include "sim/plan/plan.h"

namespace stepcast {

struct Model;

/// Every reason against the plan; `model` has a composition.
std::vector<Problem> check_composition(const Model& model, const Plan& plan,
                                       const Training& training);

/// "2048 x 4096 tokens", or of a model whose samples have no tokens "256 images".
std::string batch_text(const Model& model, const Training& training);

}  // namespace stepcast
