// One line of a table of kernels -> the kernels of the catalogue that it timed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/compute/kernels.h"
#include "sim/model/operators.h"

namespace stepcast {

/// Whether a row was measured as in training, at the power limit: in a long loop, or inside runs of
/// the whole layer that the notes name ("mlp_down_proj tp2", as vidur does). All others are short.
bool measured_as_in_training(const CsvCells& cells);

/// Whose fused attention a row timed, by the names of device profiles. The deterministic backward
/// pass of a library is another kernel than its usual one.
std::string attention_implementation(const CsvCells& cells);

/// The kernels run one after the other, or the reason why the catalogue can't say it.
struct TimedKernels {
  std::vector<Kernel> kernels;
  std::string skipped;
  std::string faulty_file = {};  ///< see RowAnswer::faulty_file
};

TimedKernels gemm_kernels(const CsvCells& cells);
TimedKernels attention_kernels(const CsvCells& cells);
TimedKernels memory_kernels(const CsvCells& cells);
TimedKernels convolutions(const CsvCells& cells);
TimedKernels linear_attention_kernels(const CsvCells& cells);
TimedKernels sparse_attention_kernels(const CsvCells& cells);

/// "4096x28672(V=32000)" -> 4096, 28672: the whole numbers at the front, joined by x.
std::vector<std::int64_t> leading_shape(const std::string& text);

/// Returns the element type that a cell names, if stepcast models it.
std::optional<Dtype> dtype_of_cell(const std::string& name);

// Builds the operator graph of the MoE layer that a row of an MoE kernel benchmark describes, with
// the same code that predictions use.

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
