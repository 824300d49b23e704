#include <algorithm>

#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

using Kind = GraphStep::Kind;

bool reads(const OperatorGraph& graph, std::uint32_t op, Work work, const Slot& slot) {
  return std::ranges::any_of(touched_slots(graph.operators[op], work),
                             [&](const TouchedSlot& touched) { return touched.slot == slot; });
}

}  // namespace

void split_backward(const OperatorGraph& graph, GraphSteps& steps) {
  const auto is_for_weights = [&](const GraphStep& step) {
    if (step.again) return false;
    if (step.kind == Kind::kKernels) return step.work == Work::kWeightGradient;
    const Slot& result = step.exchange.to;
    return reads(graph, step.op, Work::kWeightGradient, result) &&
           !reads(graph, step.op, Work::kInputGradient, result);
  };
  StepList& backward = steps.of(Pass::kBackward);
  std::ranges::copy_if(backward, std::back_inserter(steps.of(Pass::kWeights)), is_for_weights);
  std::erase_if(backward, is_for_weights);
}

}  // namespace stepcast
