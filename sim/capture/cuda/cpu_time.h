// Models the CPU time needed to issue operators to a GPU. All times are in units of the CPU time of
// a plain elementwise operator. The software stack's profile sets that unit, so a single parameter
// describes the speed of the host.
#pragma once

#include <string_view>

#include "sim/capture/record.h"

namespace stepcast {

struct CpuRule {
  /// The operators that this rule applies to, as space-separated wildcard patterns. Names are
  /// matched without the prefix "aten." and a trailing "_" (bare_operator_name()).
  std::string_view names;
  double time = 1;
  double time_per_input = 0;  ///< extra time per input tensor, for operators that take tensor lists
};

/// Returns the CPU time parameters for the operator `name`, such as "aten.addmm".
const CpuRule& cpu_rule_of(std::string_view name);

/// Returns the CPU time spent inside `op`, including its kernel launches.
double cpu_time_of(const RecordedOperator& op, const CpuRule& rule);

/// Returns the CPU overhead of entering nn.Modules between two consecutive operators, in units of
/// one elementwise operator's CPU time. `from` and `to` are the operators' module paths, such as
/// "layers.3.mlp".
double cpu_time_between(std::string_view from, std::string_view to);

}  // namespace stepcast
