// The HTML report of an RL step.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/rl/rl_prediction.h"

namespace stepcast {

/// `document` is rl_document() of the step, to which a search has added its choices.
std::string rl_page(const Document& document, const RlScenario& scenario,
                    const RlPrediction& prediction);

}  // namespace stepcast
