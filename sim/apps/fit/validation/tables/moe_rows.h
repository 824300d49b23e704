// Builds the operator graph of the MoE layer that a row of an MoE kernel benchmark describes, with
// the same code that predictions use.
#pragma once

#include <cstdint>

#include "sim/apps/fit/validation/tables/kernel_rows.h"
#include "sim/base/csv/csv.h"
#include "sim/model/operators.h"

namespace stepcast {

/// Returns the operator graph of an MoE layer with `tokens` tokens per rank. Reads `hidden_size`,
/// `num_experts` and `experts_per_token` from the CSV row `cells`. Throws Error(kInput) for invalid
/// sizes.
OperatorGraph moe_layer_of(const CsvCells& cells, std::int64_t tokens, Dtype dtype,
                           const ExpertShape& place, std::int64_t router_groups = 1);

/// Returns the forward kernels of one rank's routed experts, from the token permutation to the
/// weighted sum of the experts' outputs. `cells` is a row of a measurement table, whose `tokens`
/// column is the total over all expert-parallel ranks.
TimedKernels expert_kernels(const CsvCells& cells);

}  // namespace stepcast
