// Applies the edits of the page's plan editor to a scenario file's plan.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/predict/repair/plan_repair.h"

namespace stepcast::cli {

struct EditedPlan {
  /// The additional settings that make the plan valid after the user's edits.
  PlanSettings followed;
  /// The paths of the plan fields that the editor need not show, such as "plan.schedule" without a
  /// pipeline.
  std::vector<std::string> idle_fields;
  std::int64_t dp = 0;  ///< the data-parallel size that fills the GPUs; 0 if there is no plan
};

/// Applies `edits` to the plan of the scenario file `file`, and repairs it. If no repair is found,
/// the plan stays invalid and predicting it reports the error. Throws the errors of load_scenario()
/// if `file` is invalid without the edits.
EditedPlan edit_plan(const std::string& file, const std::vector<PlanEdit>& edits,
                     const Library& library);

}  // namespace stepcast::cli
