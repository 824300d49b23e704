// Finds the settings that must follow the user's edits of a plan: with pp = 1, for example, a plan
// loses its virtual stages and its interleaved schedule. Every candidate is judged by read_plan(),
// check_plan() and the framework's rules, so a new rule needs no change here.
//
// nearest_feasible_plan() does not suit an editor, since the nearest plan often undoes the edit.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Values as --set takes them, by path: {"plan.tp": "2"}. The value "null" removes a field.
using PlanSettings = std::map<std::string, std::string>;

struct PlanEdit {
  std::string path, value;
};

struct RepairedPlan {
  PlanSettings followed;  ///< the settings to apply after the edits
  /// The paths of the plan fields that the editor need not show, such as "plan.schedule" without a
  /// pipeline.
  std::vector<std::string> idle_fields;
};

/// Repairs the plan of the scenario file `file` after `edits`, which are in the user's order. A
/// repair never changes the last edit, and changes an earlier one only if nothing else helps. The
/// result may still be invalid, which its prediction then reports. Throws the errors of
/// load_scenario() if `file` is invalid without the edits.
RepairedPlan repair_plan(const std::string& file, const std::vector<PlanEdit>& edits,
                         const Library& library);

}  // namespace stepcast::cli
