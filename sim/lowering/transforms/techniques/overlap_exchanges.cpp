#include <algorithm>

#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

using Kind = GraphStep::Kind;

bool touches(const OperatorGraph& graph, const GraphStep& step, const Slot& slot) {
  return step.kind == Kind::kKernels &&
         std::ranges::any_of(touched_slots(graph.operators[step.op], step),
                             [&](const TouchedSlot& touched) { return touched.slot == slot; });
}

/// Returns one operator's steps with each collective started as early, and waited for as late, as
/// its data dependencies allow.
StepList reordered(const OperatorGraph& graph, const StepList& steps) {
  StepList result;
  for (const GraphStep& step : steps) {
    if (step.kind == Kind::kWait) {
      result.push_back(step);
      continue;
    }
    auto at = result.end();
    if (step.kind == Kind::kCollective) {
      // Start the collective right after the last kernels that access its input.
      const auto last = std::find_if(result.rbegin(), result.rend(), [&](const GraphStep& before) {
        return touches(graph, before, step.exchange.from);
      });
      if (last != result.rend()) at = last.base();
    }
    result.insert(at, step);
  }
  // Move each wait down to the first step that accesses the collective's result.
  for (std::size_t i = result.size(); i-- > 0;) {
    if (result[i].kind != Kind::kWait) continue;
    for (std::size_t j = i; j + 1 < result.size() && result[j + 1].kind != Kind::kWait &&
                            !touches(graph, result[j + 1], result[j].exchange.to);
         ++j)
      std::swap(result[j], result[j + 1]);
  }
  return result;
}

}  // namespace

void overlap_exchanges(const OperatorGraph& graph, GraphSteps& steps) {
  StepList& list = steps.of(Pass::kBackward);
  StepList result;
  for (std::size_t begin = 0, end = 0; begin < list.size(); begin = end) {
    while (end < list.size() && list[end].op == list[begin].op &&
           list[end].again == list[begin].again)
      ++end;
    const StepList bundle(list.begin() + static_cast<std::ptrdiff_t>(begin),
                          list.begin() + static_cast<std::ptrdiff_t>(end));
    const bool has_its_order = std::ranges::any_of(bundle, [](const GraphStep& step) {
      return step.kind != Kind::kKernels && is_amid_kernels(step.exchange);
    });
    const StepList moved = list[begin].again || has_its_order ? bundle : reordered(graph, bundle);
    result.insert(result.end(), moved.begin(), moved.end());
  }
  list = std::move(result);
}

}  // namespace stepcast
