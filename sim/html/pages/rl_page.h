// The HTML report of an RL step.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/rl/rl_prediction.h"

namespace stepcast {

/// Returns the HTML page for `document`, which is the step's rl_document(). A search may have added
/// its table of choices to it.
std::string rl_page(const Document& document, const RlScenario& scenario,
                    const RlPrediction& prediction);

}  // namespace stepcast
