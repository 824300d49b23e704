// The answer for a predicted step, whose HTML page has charts.
#pragma once

#include <span>

#include "sim/apps/judge/verdict/assessment.h"
#include "sim/base/answer/answer.h"
#include "sim/stepcast.h"

namespace stepcast {

/// Returns the answer for `prediction`. It refers to `scenario`, `prediction` and `runs`, which
/// must outlive it. `more` has extra lines for the summary. If the first of the measured `runs` is
/// a run of this job, the answer leads with its verdict.
///
/// The page needs a prediction with timeline spans (SimulateOptions::spans). To find the time lost
/// at each network level, it simulates the step again for each level with `options`.
Answer prediction_answer(const Scenario& scenario, const Prediction& prediction,
                         const SimulateOptions& options = {}, const LabeledLines& more = {},
                         std::span<const Assessment> runs = {});

}  // namespace stepcast
