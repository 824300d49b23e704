// The edits behind the table of techniques.cpp, one file each.
#pragma once

#include "sim/lowering/graph_steps.h"

namespace stepcast {

/// Operators from `first` to before `last`.
struct OperatorRange {
  std::uint32_t first = 0, last = 0;
};
/// Returns each run of consecutive operators that are `wanted`; a graph may hold several layers.
std::vector<OperatorRange> ranges_of(const OperatorGraph& graph, bool (*wanted)(const Operator&));
inline bool is_in_mlp(const Operator& op) { return op.role >= OperatorRole::kMlp; }

/// Korthikanti et al. 2022, section 5: what the attention core keeps for itself alone is made again
/// when the backward pass comes to it.
void run_attention_again(const OperatorGraph& graph, GraphSteps& steps);
/// The feed-forward block is run again from its input.
void run_mlp_again(const OperatorGraph& graph, GraphSteps& steps);
/// What norms write is given back, and written again for the operator that reads it.
void run_norms_again(const OperatorGraph& graph, GraphSteps& steps);
/// What is never kept (Operator::always_again) is made again for the operators that read it.
void run_unkept_again(const OperatorGraph& graph, GraphSteps& steps);
/// What is cheap, and every second product, is run again before the layer's backward pass.
void run_cheap_operators_again(const OperatorGraph& graph, GraphSteps& steps);
/// Every layer is run again from its input before its backward pass.
void run_all_again(const OperatorGraph& graph, GraphSteps& steps);

/// Experts that all tokens pass through work while rows are on their way to the others and back.
void run_shared_experts_beside(const OperatorGraph& graph, GraphSteps& steps);

/// Collectives of an operator with weights run beside its products: each begins as soon as there is
/// what it reads, and is waited for when its result is needed. The gather of the input runs beside
/// the gradient of the input, the reduction of that beside the gradient of the weights.
void overlap_exchanges(const OperatorGraph& graph, GraphSteps& steps);

/// Products that make weight gradients move to a pass of their own, with the collectives that only
/// they need (Qi et al. 2023, section 2). What other operators make of their weights' gradients,
/// norms for instance, stays.
void split_backward(const OperatorGraph& graph, GraphSteps& steps);

}  // namespace stepcast
