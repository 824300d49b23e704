// HTML page for `stepcast predict`: the report with charts.
#pragma once

#include <span>
#include <string>

#include "sim/apps/judge/verdict/assessment.h"
#include "sim/stepcast.h"

namespace stepcast {

/// Returns the HTML report of a prediction, which must have been simulated with timeline spans
/// (SimulateOptions::spans). To find the time lost at each network level, the step is simulated
/// again for each level with `options`. `more` has extra lines for the summary at the top of the
/// report. If the first of the measured `runs` is a run of this job, the page leads with its
/// verdict.
std::string report_page(const Scenario& scenario, const Prediction& prediction,
                        const SimulateOptions& options = {}, const LabeledLines& more = {},
                        std::span<const Assessment> runs = {});

}  // namespace stepcast
