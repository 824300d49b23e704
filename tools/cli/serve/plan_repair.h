// Finds the additional changes that keep a parallel plan valid after the user edits it. For
// example, setting pp = 1 requires removing the virtual stages and the interleaved schedule.
// Candidates are validated with read_plan(), check_plan() and the framework's rules, so a new rule
// needs no change here.
//
// nearest_feasible_plan() is not used, because the nearest valid plan often undoes the user's edit.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Maps field paths to values in the syntax of --set, as in {"plan.tp": "2"}. The value "null"
/// removes a field.
using PlanSettings = std::map<std::string, std::string>;

struct PlanEdit {
  std::string path, value;
};

struct RepairedPlan {
  /// The additional settings that make the plan valid after the user's edits.
  PlanSettings followed;
  /// The paths of the plan fields that the editor need not show, such as "plan.schedule" without a
  /// pipeline.
  std::vector<std::string> idle_fields;
  std::int64_t dp = 0;  ///< the data-parallel size that fills the GPUs; 0 if there is no plan
};

/// Applies `edits`, in the order the user made them, to the plan of the scenario file `file`, and
/// returns the further changes that make the plan valid. Never overrides the last edit, and
/// overrides an earlier edit only as a last resort. If no repair is found, the plan stays invalid
/// and predicting it reports the error. Throws the errors of load_scenario() if `file` is invalid
/// without the edits.
RepairedPlan repair_plan(const std::string& file, const std::vector<PlanEdit>& edits,
                         const Library& library);

}  // namespace stepcast::cli
