#include <algorithm>
#include <iterator>
#include <string_view>

#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

using Kind = GraphStep::Kind;

/// Moves the steps of operators whose names begin so in front of the wait for the collective of
/// another one.
void put_beside(const OperatorGraph& graph, StepList& list, std::string_view collective,
                std::initializer_list<std::string_view> beside) {
  const auto is_moved = [&](const GraphStep& step) {
    return std::ranges::any_of(
        beside, [&](std::string_view name) { return graph.operators[step.op].name == name; });
  };
  StepList moved;
  std::ranges::copy_if(list, std::back_inserter(moved), is_moved);
  std::erase_if(list, is_moved);
  const auto wait = std::ranges::find_if(list, [&](const GraphStep& step) {
    return step.kind == Kind::kWait && graph.operators[step.op].name == collective;
  });
  list.insert(wait, moved.begin(), moved.end());
}

/// Returns whether the backward collective of the dispatcher writes the gradient of the layer's
/// normalized input, as the reduce-scatter of the "all_gather" dispatcher does.
bool dispatch_writes_input_gradient(const OperatorGraph& graph) {
  const auto named = [&](std::string_view name) -> const Operator& {
    return *std::ranges::find(graph.operators, name, &Operator::name);
  };
  const Slot gradient{named("mlp.shared.up").inputs.front(), true};
  return std::ranges::count(named("mlp.dispatch").exchanges, gradient, &SlotExchange::to) > 0;
}

}  // namespace

void run_shared_experts_beside(const OperatorGraph& graph, GraphSteps& steps) {
  // The gate stays next to the first GEMM, whose reduce-scatter must be the first to write the
  // gradient of their common input.
  const std::initializer_list<std::string_view> first_half = {"mlp.shared.gate", "mlp.shared.up",
                                                              "mlp.shared.activation"};
  StepList &forward = steps.of(Pass::kForward), &backward = steps.of(Pass::kBackward);
  put_beside(graph, forward, "mlp.dispatch", first_half);
  put_beside(graph, forward, "mlp.combine", {"mlp.shared.down"});
  put_beside(graph, backward, "mlp.combine", {"mlp.shared.down"});
  // A GEMM cannot overlap with a collective that writes the same gradient.
  put_beside(graph, backward,
             dispatch_writes_input_gradient(graph) ? "mlp.combine" : "mlp.dispatch", first_half);
}

}  // namespace stepcast
