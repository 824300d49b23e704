// The report of an RL step, for people and as JSON.
#pragma once

#include <string>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/rl/rl_prediction.h"

namespace stepcast {

/// Its figures are "answer" and "phases".
Document rl_document(const RlScenario& scenario, const RlPrediction& prediction, Detail detail);

/// Returns the verdict on memory and its reason: "fits: update needs 61.2 GiB of 79.6 GiB".
std::string rl_memory_text(const RlMemory& memory);

/// tools/manual/json-output.md lists the keys. `settings` are the overrides that a search chose.
std::string rl_json(const RlScenario& scenario, const RlPrediction& prediction,
                    const std::vector<std::string>& settings = {});

}  // namespace stepcast
