// The CPU time to issue operators to a GPU. All times are multiples of that of a plain elementwise
// operator. The software stack's profile gives that unit, so one figure describes a faster or
// slower host.
#pragma once

#include <string_view>

#include "sim/capture/record.h"

namespace stepcast {

struct CpuRule {
  std::string_view names;  ///< space-separated patterns for bare_operator_name()
  double time = 1;
  double time_per_input = 0;  ///< for an operator that takes lists of tensors
};

/// Returns the rule for an operator such as "aten.addmm".
const CpuRule& cpu_rule_of(std::string_view name);

/// Returns the CPU time spent inside `op`, including its kernel launches.
double cpu_time_of(const RecordedOperator& op, const CpuRule& rule);

/// Returns the time of the Python calls between an operator of the module `from` and one of `to`.
/// Both are paths such as "layers.3.mlp".
double cpu_time_between(std::string_view from, std::string_view to);

}  // namespace stepcast
