#include "sim/lowering/graph_steps.h"

#include <algorithm>

namespace stepcast {
namespace {

using Kind = GraphStep::Kind;
using When = SlotExchange::When;

class ListBuilder {
 public:
  ListBuilder(const OperatorGraph& graph, StepList& list) : graph_(graph), list_(list) {}

  void forward(std::uint32_t index) {
    exchange(index, When::kBeforeForward);
    kernels(index, Work::kForward);
    exchange(index, When::kAfterForward);
  }
  void backward(std::uint32_t index) {
    const Operator& op = graph_.operators[index];
    // An operator without backward kernels still gets a step if it receives a gradient, so that
    // place_memory() frees that gradient.
    if (!has_backward_pass(op) && !gets_gradient(op)) return;
    exchange(index, When::kBeforeBackward);
    kernels(index, Work::kInputGradient);
    if (!op.wgrad.empty()) kernels(index, Work::kWeightGradient);
    exchange(index, When::kAfterBackward);
  }

 private:
  /// Returns whether a consumer of the operator's outputs computes a gradient for one of them.
  bool gets_gradient(const Operator& op) {
    if (has_gradient_.empty()) {
      has_gradient_.resize(graph_.tensors.size());
      for (const Operator& reader : graph_.operators)
        for (const TouchedSlot& touched : touched_slots(reader, Work::kInputGradient))
          if (touched.slot.gradient) has_gradient_[touched.slot.tensor] = true;
    }
    return std::ranges::any_of(op.outputs, [&](TensorId t) -> bool { return has_gradient_[t]; });
  }
  void kernels(std::uint32_t index, Work work) {
    const When amid = work == Work::kForward ? When::kAmidForward : When::kAmidBackward;
    const Operator& op = graph_.operators[index];
    const auto count = static_cast<std::uint32_t>(kernels_of(op, work).size());
    std::uint32_t first = 0;
    const auto up_to = [&](std::uint32_t last) {
      if (first < last)
        list_.push_back(
            {.kind = Kind::kKernels, .op = index, .work = work, .first = first, .last = last});
      first = last;
    };
    for (std::uint32_t at = 0; work != Work::kWeightGradient && at <= count; ++at) {
      const auto steps = [&](Kind kind, auto is_here) {
        for (const SlotExchange& exchange : op.exchanges) {
          if (exchange.when != amid || !is_here(exchange)) continue;
          up_to(at);
          list_.push_back({.kind = kind, .op = index, .exchange = exchange});
        }
      };
      steps(Kind::kWait, [&](const auto& e) { return e.end == at && e.begin < at; });
      steps(Kind::kCollective, [&](const auto& e) { return e.begin == at; });
      steps(Kind::kWait, [&](const auto& e) { return e.end == at && e.begin == at; });
    }
    if (first == 0)
      list_.push_back({.kind = Kind::kKernels, .op = index, .work = work});
    else
      up_to(count);
  }
  void exchange(std::uint32_t index, When when) {
    const Operator& op = graph_.operators[index];
    for (const SlotExchange& exchange : op.exchanges) {
      // An all-gathered input that the forward pass saved needs no second all-gather.
      const bool kept = when == When::kBeforeBackward && !exchange.to.gradient &&
                        std::ranges::find(op.saved, exchange.to.tensor) != op.saved.end();
      if (exchange.when != when || kept) continue;
      list_.push_back({.kind = Kind::kCollective, .op = index, .exchange = exchange});
      list_.push_back({.kind = Kind::kWait, .op = index, .exchange = exchange});
    }
  }

  const OperatorGraph& graph_;
  StepList& list_;
  // Whether a gradient is computed for each tensor, indexed by TensorId. Filled on first use.
  std::vector<bool> has_gradient_;
};

}  // namespace

GraphSteps plain_steps(const OperatorGraph& graph) {
  GraphSteps steps;
  ListBuilder forward(graph, steps.of(Pass::kForward)), backward(graph, steps.of(Pass::kBackward));
  const auto count = static_cast<std::uint32_t>(graph.operators.size());
  steps.of(Pass::kForward).reserve(2 * count);
  steps.of(Pass::kBackward).reserve(3 * count);
  for (std::uint32_t i = 0; i < count; ++i) forward.forward(i);
  for (std::uint32_t i = count; i-- > 0;) backward.backward(i);
  return steps;
}

const std::vector<KernelCall>& kernels_of(const Operator& op, Work work) {
  if (work == Work::kForward) return op.forward;
  return work == Work::kInputGradient ? op.backward : op.wgrad;
}

std::span<const KernelCall> kernels_of(const Operator& op, const GraphStep& step) {
  const std::span<const KernelCall> all = kernels_of(op, step.work);
  const std::size_t last = std::min<std::size_t>(step.last, all.size());
  return all.subspan(step.first, last - step.first);
}

bool is_amid_kernels(const SlotExchange& exchange) {
  return exchange.when == When::kAmidForward || exchange.when == When::kAmidBackward;
}

std::vector<TouchedSlot> touched_slots(const Operator& op, Work work) {
  return touched_slots(op, GraphStep{.work = work});
}

std::vector<TouchedSlot> touched_slots(const Operator& op, const GraphStep& step) {
  std::vector<TouchedSlot> touched;
  touched.reserve(8);
  for (const KernelCall& call : kernels_of(op, step)) {
    const Signature& signature = signature_of(call.kernel.kind);
    for (std::size_t i = 0; i < call.operands.size(); ++i) {
      const OperandRef& ref = call.operands[i];
      const bool gradient = ref.source == OperandRef::Source::kGradient;
      if (!gradient && ref.source != OperandRef::Source::kTensor) continue;
      const TouchedSlot slot{{ref.id, gradient},
                             ref.add ? Access::kReadWrite : signature.slot(i).access};
      if (std::ranges::find(touched, slot) == touched.end()) touched.push_back(slot);
    }
  }
  return touched;
}

bool is_in_backward(const SlotExchange& exchange) {
  return exchange.when == When::kBeforeBackward || exchange.when == When::kAfterBackward ||
         exchange.when == When::kAmidBackward;
}

bool has_backward_pass(const Operator& op) {
  return !op.backward.empty() || !op.wgrad.empty() ||
         std::ranges::any_of(op.exchanges, is_in_backward);
}

}  // namespace stepcast
