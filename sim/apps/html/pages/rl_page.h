// The answer for an RL step, whose HTML page has a chart.
#pragma once

#include <functional>

#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// Returns the answer for `prediction`, whose CSV has a row for each phase. It refers to `scenario`
/// and `prediction`, which must outlive it. `document` may have a placeholder for the chart
/// "phases".
Answer rl_answer(const RlScenario& scenario, const RlPrediction& prediction,
                 std::function<Document(Detail)> document);

}  // namespace stepcast
