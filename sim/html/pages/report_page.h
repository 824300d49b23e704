// HTML page for `stepcast predict`: the report with charts.
#pragma once

#include <string>

#include "sim/stepcast.h"

namespace stepcast {

/// Returns the HTML report of a prediction, which must have been simulated with timeline spans
/// (SimulateOptions::spans). To find the time lost at each network level, the step is simulated
/// again for each level with `options`. `more` has extra lines for the summary at the top of the
/// report.
std::string report_page(const Scenario& scenario, const Prediction& prediction,
                        const SimulateOptions& options = {}, const LabeledLines& more = {});

}  // namespace stepcast
