// Partial plans such as "tp 4, pp 2, one_f_one_b", in which omitted fields match any value. Users
// write this notation to ask about a plan or to restrict a search. Search results use it too:
// to_text() in plan/plan.h formats complete plans the same way.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/fields/fields.h"

namespace stepcast {

/// Returns whether the plans agree in all fields that a partial plan (PlanPattern) can set.
bool same_plan(const Plan& a, const Plan& b);

/// A partial plan, such as "tp 4, pp 2": values for some plan fields. The others match any value.
struct PlanPattern {
  Plan values;
  std::vector<const FieldRow<Plan>*> fields;  ///< the fields of `values` that are set

  /// Marks the plan field `field` as fixed by this partial plan, at the value that it has in
  /// `values`. Throws Error(kUsage) if plans have no such field.
  void pin(std::string_view field);
  /// Also fixes the fields of `other`, at its values.
  void add(const PlanPattern& other);
  /// Returns `plan` with every field that this partial plan specifies overwritten.
  Plan applied_to(Plan plan) const;
};

/// Returns `plan` with the fields of `pattern`. Unless those include dp, it follows from
/// `num_gpus`.
Plan plan_on_gpus(const PlanPattern& pattern, Plan plan, std::int64_t num_gpus);

/// Parses a partial plan such as "tp 4, pp=2, interleaved, sequence_parallel": field-value pairs,
/// names of schedules, and fields that are true. Throws Error(kUsage) naming the part that it can't
/// read.
PlanPattern read_plan_pattern(std::string_view text);

}  // namespace stepcast
