#include "sim/lowering/transforms/frozen_weights.h"

#include <algorithm>
#include <vector>

#include "sim/lowering/graph_steps.h"
#include "sim/model/layers/graph_builder.h"

namespace stepcast {
namespace {

using Source = OperandRef::Source;
using When = SlotExchange::When;

/// Dead-code elimination for one operator's backward pass. A kernel stays if it writes the loss, a
/// trainable weight's gradient, a needed input gradient, or a tensor that a remaining kernel reads.
class Pruner {
 public:
  /// `wanted[t]` is true if the gradient of tensor t is needed.
  Pruner(const OperatorGraph& graph, const std::vector<bool>& wanted, Operator& op)
      : graph_(graph), op_(op), alive_(2 * graph.tensors.size()) {
    for (const TensorId input : op.inputs)
      if (wanted[input]) alive_[slot({input, true})] = true;
    // Mark the inputs of collectives as needed. A collective that follows the operator's backward
    // kernels needs its input only if its output is needed. A collective that runs between those
    // kernels is never removed, so it always needs its input.
    for (const SlotExchange& exchange : op.exchanges) {
      if (exchange.when == When::kAfterBackward && alive_[slot(exchange.to)])
        alive_[slot(exchange.from)] = true;
      if (exchange.when != When::kAmidBackward) continue;
      for (const Slot& sent : {exchange.from, exchange.more_from})
        if (sent.tensor != kNoTensor) alive_[slot(sent)] = true;
    }
  }

  void run() {
    const std::vector<bool> read_before = reads();
    // Keep temporaries that no kernel ever read: they model memory that the framework allocates.
    for (const TensorId t : op_.inner)
      if (!read_before[slot({t})]) alive_[slot({t})] = true;
    prune(op_.wgrad);
    prune(op_.backward);
    const std::vector<bool> read_now = reads();
    std::erase_if(op_.saved, [&](TensorId t) {
      return read_before[slot({t})] && !read_now[slot({t})] && !is_gathered_from(t, read_now);
    });
    std::erase_if(op_.exchanges, [&](const SlotExchange& exchange) {
      if (exchange.when == When::kAfterBackward) return !alive_[slot(exchange.to)];
      return exchange.when == When::kBeforeBackward && !read_now[slot(exchange.to)];
    });
  }

 private:
  std::size_t slot(const Slot& s) const { return slot_number(graph_, s); }

  /// Returns, for each tensor and gradient, whether a remaining backward kernel reads it.
  std::vector<bool> reads() const {
    std::vector<bool> read(alive_.size());
    for (const std::vector<KernelCall>* const calls : {&op_.backward, &op_.wgrad})
      for (const KernelCall& call : *calls)
        for (std::size_t i = 0; i < call.operands.size(); ++i)
          if (const OperandRef& ref = call.operands[i];
              is_slot(ref) && signature_of(call.kernel.kind).slot(i).access != Access::kWrite)
            read[slot({ref.id, ref.source == Source::kGradient})] = true;
    return read;
  }
  static bool is_slot(const OperandRef& ref) {
    return ref.source == Source::kTensor || ref.source == Source::kGradient;
  }
  bool is_gathered_from(TensorId tensor, const std::vector<bool>& read) const {
    return std::ranges::any_of(op_.exchanges, [&](const SlotExchange& exchange) {
      return exchange.when == When::kBeforeBackward && exchange.from == Slot{tensor, false} &&
             read[slot(exchange.to)];
    });
  }

  bool is_wanted(const OperandRef& ref) const {
    if (ref.source == Source::kWeightGradient) return !graph_.weights[ref.id].frozen;
    if (is_slot(ref)) return alive_[slot({ref.id, ref.source == Source::kGradient})];
    return ref.source == Source::kLoss;
  }

  /// Updates the kernel indices at which collectives start and end, after the backward kernel at
  /// `index` is removed. Each collective thus keeps its position among the remaining kernels.
  void move_exchanges_after(std::size_t index) {
    for (SlotExchange& exchange : op_.exchanges)
      for (std::uint32_t* const position : {&exchange.begin, &exchange.end})
        if (exchange.when == When::kAmidBackward && *position > index) --*position;
  }

  /// Removes the (source, destination) pairs of a copy kernel that write unneeded gradients.
  void drop_unwanted_copies(std::vector<OperandRef>& operands) const {
    for (auto pair = operands.begin(); operands.end() - pair >= 2;)
      pair = pair[1].source == Source::kGradient && !is_wanted(pair[1])
                 ? operands.erase(pair, pair + 2)
                 : pair + 2;
  }

  /// Removes the kernels whose outputs are not needed. It goes from last to first, because a kernel
  /// that stays makes its inputs needed.
  void prune(std::vector<KernelCall>& calls) {
    auto first_kept = calls.end();
    for (std::size_t i = calls.size(); i-- > 0;) {
      KernelCall& call = calls[i];
      const Signature& signature = signature_of(call.kernel.kind);
      bool any = false;
      for (std::size_t o = 0; o < call.operands.size(); ++o)
        any |= signature.slot(o).access != Access::kRead && is_wanted(call.operands[o]);
      if (!any) {
        if (&calls == &op_.backward) move_exchanges_after(i);
        continue;
      }
      if (call.kernel.kind == KernelKind::kCopy) drop_unwanted_copies(call.operands);
      for (std::size_t o = 0; o < call.operands.size(); ++o) {
        OperandRef& ref = call.operands[o];
        const OperandSlot& place = signature.slot(o);
        if (place.access == Access::kWrite && place.optional && !is_wanted(ref)) ref = {};
        if (place.access != Access::kWrite && is_slot(ref))
          alive_[slot({ref.id, ref.source == Source::kGradient})] = true;
      }
      if (&*--first_kept != &call) *first_kept = std::move(call);
    }
    calls.erase(calls.begin(), first_kept);
  }

  const OperatorGraph& graph_;
  Operator& op_;
  /// For each tensor and each gradient, indexed by slot(): whether it is read after the kernel that
  /// prune() is examining.
  std::vector<bool> alive_;
};

}  // namespace

void leave_out_gradients(OperatorGraph& graph, bool behind_trained, bool linears_save_inputs) {
  std::vector<bool> wanted(graph.tensors.size());
  if (graph.input != kNoTensor) wanted[graph.input] = behind_trained;
  for (Operator& op : graph.operators) {
    const bool saves_all =
        linears_save_inputs && !op.wgrad.empty() &&
        std::ranges::none_of(op.weights, [&](WeightId id) { return graph.weights[id].quantized; });
    const std::vector<TensorId> all_saved = saves_all ? op.saved : std::vector<TensorId>();
    std::erase_if(op.weights, [&](WeightId id) { return graph.weights[id].frozen; });
    if (op.weights.empty())
      std::erase_if(op.saved, [&](TensorId t) { return graph.tensors[t].for_weight_gradient; });
    const bool learns = !op.weights.empty() ||
                        std::ranges::any_of(op.inputs, [&](TensorId t) { return wanted[t]; });
    for (const TensorId output : op.outputs) wanted[output] = learns;
    // An operator without backward kernels only moves tensors, so it has nothing to prune.
    if (learns && op.backward.empty() && op.wgrad.empty()) continue;
    if (learns) {
      Pruner(graph, wanted, op).run();
      if (saves_all) op.saved = all_saved;
    } else {
      op.backward.clear();
      op.wgrad.clear();
      op.saved.clear();
      std::erase_if(op.exchanges, is_in_backward);
    }
    // Move the inputs that need no gradient from `op.inputs` to `op.constants`.
    const auto unread = std::stable_partition(op.inputs.begin(), op.inputs.end(),
                                              [&](TensorId t) { return wanted[t]; });
    op.constants.insert(op.constants.end(), unread, op.inputs.end());
    op.inputs.erase(unread, op.inputs.end());
  }
  if (!has_backward_pass(graph)) graph.recomputes = false;
}

void require_output_gradient(OperatorGraph& graph) {
  if (has_backward_pass(graph)) return;
  Tensor leaf = graph.tensors[graph.output];
  leaf.name += ".grad";
  const Layout all = Layout::dense(1, leaf.elements);
  Operator& last = graph.operators.back();
  last.inner.push_back(static_cast<TensorId>(graph.tensors.size()));
  last.backward = {
      {.kernel = {.kind = KernelKind::kCopy, .dtype = leaf.dtype, .dims = {leaf.elements}},
       .operands = {gradient(graph.output, all), value(last.inner.back(), all)}}};
  graph.tensors.push_back(std::move(leaf));
}

bool has_backward_pass(const OperatorGraph& graph) {
  return std::ranges::any_of(graph.operators,
                             [](const Operator& op) { return has_backward_pass(op); });
}

}  // namespace stepcast
