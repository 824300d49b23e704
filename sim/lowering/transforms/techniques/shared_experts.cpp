#include <algorithm>
#include <iterator>

#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

/// Reorders the kernels and collectives of one MoE block to overlap them.
class MoeBlock {
 public:
  MoeBlock(const OperatorGraph& graph, OperatorRange range) : graph_(graph), range_(range) {}

  /// Returns the block's first operator with the role, or null.
  const Operator* find(OperatorRole role) const {
    for (std::uint32_t op = range_.first; op < range_.last; ++op)
      if (graph_.operators[op].role == role) return &graph_.operators[op];
    return nullptr;
  }

  /// Overlaps the operators with the role `beside` with the collective that has the role
  /// `collective`. Moves their entries in `list` to just before the wait for that collective.
  void put_beside(StepList& list, OperatorRole collective, OperatorRole beside) const {
    const auto is_moved = [&](const GraphStep& step) { return has_role(step, beside); };
    StepList moved;
    std::ranges::copy_if(list, std::back_inserter(moved), is_moved);
    std::erase_if(list, is_moved);
    const auto wait = std::ranges::find_if(list, [&](const GraphStep& step) {
      return step.kind == GraphStep::Kind::kWait && has_role(step, collective);
    });
    list.insert(wait, moved.begin(), moved.end());
  }

 private:
  bool has_role(const GraphStep& step, OperatorRole role) const {
    return step.op >= range_.first && step.op < range_.last &&
           graph_.operators[step.op].role == role;
  }

  const OperatorGraph& graph_;
  OperatorRange range_;
};

}  // namespace

// The shared expert's gate and first GEMM are always moved together, which preserves their order.
// Both contribute to the gradient of the same input, and the GEMM's reduce-scatter must write that
// gradient first.
void overlap_shared_experts(const OperatorGraph& graph, GraphSteps& steps) {
  using enum OperatorRole;
  StepList &forward = steps.of(Pass::kForward), &backward = steps.of(Pass::kBackward);
  for (const OperatorRange range : ranges_of(graph, is_in_mlp)) {
    const MoeBlock block(graph, range);
    const Operator* const up = block.find(kSharedUp);
    if (!up) continue;
    block.put_beside(forward, kDispatch, kSharedUp);
    block.put_beside(forward, kCombine, kSharedDown);
    block.put_beside(backward, kCombine, kSharedDown);
    // In the backward pass, the shared expert's first GEMM normally overlaps with the dispatch.
    // That would be a race if both write the gradient of the block's input, as with the
    // reduce-scatter of the "all_gather" dispatcher. Then overlap the GEMM with the combine
    // instead. `up->inputs` is empty if a frozen block needs no input gradient.
    const bool conflicts =
        !up->inputs.empty() &&
        std::ranges::count(block.find(kDispatch)->exchanges, Slot{up->inputs.front(), true},
                           &SlotExchange::to) > 0;
    block.put_beside(backward, conflicts ? kCombine : kDispatch, kSharedUp);
  }
}

}  // namespace stepcast
