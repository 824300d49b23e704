// Formats the prediction of an RL step as text, HTML or JSON.
#pragma once

#include <string>

#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// add_rl_answer() adds the short summary of an RL report. add_rl_details() adds the detailed
/// sections, with a placeholder for the chart "phases".
void add_rl_answer(Document& document, const RlScenario& scenario, const RlPrediction& prediction);
void add_rl_details(Document& document, const RlScenario& scenario, const RlPrediction& prediction);

Document rl_document(const RlScenario& scenario, const RlPrediction& prediction, Detail detail);
/// Like rl_document(), but shows each phase's memory instead of its share of the time.
Document rl_memory_document(const RlScenario& scenario, const RlPrediction& prediction,
                            Detail detail);

/// Returns whether the step fits in memory and why, such as "fits: update needs 61.2 GiB of 79.6
/// GiB".
std::string rl_memory_text(const RlMemory& memory);

/// Returns the figures and notes of the prediction. tools/manual/json-output.md lists the keys.
Figures rl_figures(const RlScenario& scenario, const RlPrediction& prediction);

}  // namespace stepcast
