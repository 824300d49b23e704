#include <algorithm>

#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

/// The forward steps of operators [first, last) once more, before the first step of the backward
/// pass that `needs_them`.
template <typename NeedsThem>
void run_again_before(GraphSteps& steps, std::uint32_t first, std::uint32_t last,
                      NeedsThem needs_them) {
  StepList again;
  for (const GraphStep& step : steps.of(Pass::kForward)) {
    if (step.op < first || step.op >= last) continue;
    again.push_back(step);
    again.back().again = true;
  }
  StepList& backward = steps.of(Pass::kBackward);
  backward.insert(std::ranges::find_if(backward, needs_them), again.begin(), again.end());
}

/// The same before the backward steps of the operator `before`.
void run_again(GraphSteps& steps, std::uint32_t first, std::uint32_t last, std::uint32_t before) {
  run_again_before(steps, first, last,
                   [&](const GraphStep& step) { return step.op == before && !step.again; });
}

}  // namespace

std::vector<OperatorRange> ranges_of(const OperatorGraph& graph, bool (*wanted)(const Operator&)) {
  std::vector<OperatorRange> ranges;
  for (std::uint32_t op = 0; op < graph.operators.size(); ++op) {
    if (!wanted(graph.operators[op])) continue;
    if (ranges.empty() || ranges.back().last != op) ranges.push_back({.first = op});
    ranges.back().last = op + 1;
  }
  return ranges;
}

void recompute_attention(const OperatorGraph& graph, GraphSteps& steps) {
  for (const auto [first, last] :
       ranges_of(graph, [](const Operator& op) { return op.attention_core || op.always_again; }))
    run_again(steps, first, last, last - 1);
}

void recompute_unsaved(const OperatorGraph& graph, GraphSteps& steps) {
  for (const auto [first, last] :
       ranges_of(graph, [](const Operator& op) { return op.always_again; }))
    run_again(steps, first, last, last);
}

void recompute_mlp(const OperatorGraph& graph, GraphSteps& steps) {
  for (const auto [first, last] : ranges_of(graph, is_in_mlp))
    run_again(steps, first, last, last - 1);
}

void recompute_norms(const OperatorGraph& graph, GraphSteps& steps) {
  for (std::uint32_t op = 0; op + 1 < graph.operators.size(); ++op) {
    if (graph.operators[op].role != OperatorRole::kNorm) continue;
    // Several operators may read a norm: the router and the shared experts, for instance.
    const TensorId normalized = graph.operators[op].outputs.front();
    run_again_before(steps, op, op + 1, [&](const GraphStep& step) {
      return step.op == op + 1 ||
             std::ranges::count(graph.operators[step.op].inputs, normalized) > 0;
    });
  }
}

void recompute_layer(const OperatorGraph& graph, GraphSteps& steps) {
  const auto count = static_cast<std::uint32_t>(graph.operators.size());
  run_again(steps, 0, count, count - 1);
}

}  // namespace stepcast
