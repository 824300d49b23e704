// Assigns dedicated pipeline stages to named components ("towers") of a composed model, such as its
// vision and text encoders.
#pragma once

#include <vector>

#include "sim/base/json_fields.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {

/// read_towers() and towers_json() read and write a plan's "towers" field. It gives the number of
/// pipeline stages of each model component, such as {"vision": 3, "text": 1}.
void read_towers(const JsonValue& value, Problems& problems, Plan& plan);
std::string towers_json(const Plan& plan);

/// Returns the contents of each pipeline stage when model components (towers) have dedicated
/// stages. A tower's subgraphs are distributed over its stages as evenly as possible. Sets `why`
/// and returns nothing if the model cannot be split that way.
std::vector<PartLayers> parts_of_towers(const Model& model, const Plan& plan, Problem& why);

}  // namespace stepcast
