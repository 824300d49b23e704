// Which operators of a layer are worth keeping, as torchtitan's selective recomputation by operator
// ("op") chooses: results of fused attention and of every second product are kept, all else is made
// again (its save list in distributed/activation_checkpoint.py).
#include <algorithm>
#include <cstdint>
#include <limits>
#include <vector>

#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

/// Forward kernels [first, last) of an operator.
struct Kernels {
  std::uint32_t first = 0, last = 0;
  bool any() const { return first < last; }
};
constexpr Kernels kAll{0, std::numeric_limits<std::uint32_t>::max()};

/// What would run again, operator by operator. Queries, keys and values are one product here, and
/// three there, of which keys run again: a fiftieth of a layer's work.
std::vector<Kernels> all_but_the_dear(const OperatorGraph& graph) {
  std::vector<Kernels> again;
  std::size_t products = 0;
  for (const Operator& op : graph.operators) {
    again.push_back(op.attention_core || op.always_again || !op.wgrad.empty() ? Kernels{} : kAll);
    if (op.wgrad.empty()) continue;
    // Gate and value may each have a product.
    const bool apart = op.wgrad.size() == op.forward.size();
    const auto count = apart ? static_cast<std::uint32_t>(op.wgrad.size()) : 1;
    for (std::uint32_t i = 0; i < count; ++i)
      if (++products % 2 == 0) again.back() = count == 1 ? kAll : Kernels{i, i + 1};
  }
  return again;
}

/// Leaves out what nobody reads in the backward pass, directly or to make something else again.
void leave_out_unread(const OperatorGraph& graph, std::vector<Kernels>& again) {
  std::vector<bool> read(graph.tensors.size(), false);
  const auto note = [&](const std::vector<TensorId>& tensors) {
    for (const TensorId t : tensors) read[t] = true;
  };
  for (const Operator& op : graph.operators) note(op.saved);
  for (std::size_t i = graph.operators.size(); i-- > 0;) {
    const Operator& op = graph.operators[i];
    if (std::ranges::none_of(op.outputs, [&](TensorId t) { return read[t]; })) again[i] = {};
    if (!again[i].any() && !op.always_again) continue;
    note(op.inputs);
    note(op.constants);
  }
}

}  // namespace

void recompute_cheap_operators(const OperatorGraph& graph, GraphSteps& steps) {
  std::vector<Kernels> again = all_but_the_dear(graph);
  leave_out_unread(graph, again);
  StepList list;
  for (GraphStep step : steps.of(Pass::kForward)) {
    const Kernels& kernels = again[step.op];
    if (!kernels.any()) continue;
    step.again = true;
    if (step.kind == GraphStep::Kind::kKernels) {
      step.first = std::max(step.first, kernels.first);
      step.last = std::min(step.last, kernels.last);
    }
    list.push_back(step);
  }
  StepList& backward = steps.of(Pass::kBackward);
  backward.insert(backward.begin(), list.begin(), list.end());
}

}  // namespace stepcast
