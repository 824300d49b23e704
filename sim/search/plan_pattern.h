// Partial plans such as "tp 4, pp 2, one_f_one_b"; omitted fields match any value. Users query
// plans, restrict a search and read its results in this notation (to_text of plan/plan.h writes
// complete plans the same way).
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/fields/fields.h"

namespace stepcast {

/// Returns whether the plans agree in all fields that a pattern may name.
bool same_plan(const Plan& a, const Plan& b);

/// Some fields with their values.
struct PlanPattern {
  Plan values;
  std::vector<const FieldRow<Plan>*> fields;  ///< the fields of `values` that are set

  void pin(std::string_view field);  ///< Throws Error(kUsage) when plans have no such field.
  /// Returns `plan` with the values of the pattern.
  Plan applied_to(Plan plan) const;
};

/// Reads "tp 4, pp=2, interleaved, sequence_parallel": pairs, names of schedules, and fields that
/// are true. Throws Error(kUsage) naming the part that it can't read.
PlanPattern read_plan_pattern(std::string_view text);

}  // namespace stepcast
