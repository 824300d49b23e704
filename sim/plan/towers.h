// Towers on ranks of their own: stages of a pipeline that are given to the parts of a model by
// name.
#pragma once

#include <vector>

#include "sim/base/json_fields.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {

/// Read and write "towers" of a plan: {"vision": 3, "text": 1}.
void read_towers(const JsonValue& value, Problems& problems, Plan& plan);
std::string towers_json(const Plan& plan);

/// Returns what each stage holds. A tower's pieces are shared out as evenly as goes.
/// Fills `why`, and returns nothing, where the model can't be cut so.
std::vector<PartLayers> parts_of_towers(const Model& model, const Plan& plan, Problem& why);

}  // namespace stepcast
