// The report of an RL step, for people and as JSON.
#pragma once

#include <string>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/rl/rl_prediction.h"

namespace stepcast {

/// These add the short answer and the details of a report. The details include the chart "phases".
void add_rl_answer(Document& document, const RlScenario& scenario, const RlPrediction& prediction);
void add_rl_details(Document& document, const RlScenario& scenario, const RlPrediction& prediction);

Document rl_document(const RlScenario& scenario, const RlPrediction& prediction, Detail detail);
/// Like rl_document(), but shows each phase's memory instead of its share of the time.
Document rl_memory_document(const RlScenario& scenario, const RlPrediction& prediction,
                            Detail detail);

/// Returns the verdict on memory and its reason: "fits: update needs 61.2 GiB of 79.6 GiB".
std::string rl_memory_text(const RlMemory& memory);

/// Formats the prediction as JSON, with the keys in tools/manual/json-output.md. `settings` are the
/// overrides that a search chose.
std::string rl_json(const RlScenario& scenario, const RlPrediction& prediction,
                    const std::vector<std::string>& settings = {});

}  // namespace stepcast
