// Towers on dedicated ranks: pipeline stages that are assigned to a model's parts by name.
#pragma once

#include <vector>

#include "sim/base/json_fields.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {

/// Read and write "towers" of a plan: {"vision": 3, "text": 1}.
void read_towers(const JsonValue& value, Problems& problems, Plan& plan);
std::string towers_json(const Plan& plan);

/// Returns the contents of each stage. A tower's pieces are distributed as evenly as possible. Sets
/// `why` and returns nothing if the model cannot be split that way.
std::vector<PartLayers> parts_of_towers(const Model& model, const Plan& plan, Problem& why);

}  // namespace stepcast
