// The HTML report of an RL step.
#pragma once

#include <string>

#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Returns the HTML page of an RL step. `document` is the result of rl_document(), to which a
/// search may have added its table of candidate configurations.
std::string rl_page(const Document& document, const RlScenario& scenario,
                    const RlPrediction& prediction);

}  // namespace stepcast
