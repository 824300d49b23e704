// torchtitan's per-operator selective activation checkpointing ("op"). It saves the outputs of
// fused attention and of every second GEMM, and recomputes all other activations. The source is the
// save list in its distributed/activation_checkpoint.py.
#include <algorithm>
#include <cstdint>
#include <iterator>
#include <limits>
#include <numeric>
#include <span>
#include <string>
#include <vector>

#include "sim/compute/dims.h"
#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

/// Forward kernels [first, last) of an operator.
struct Kernels {
  std::uint32_t first = 0, last = 0;
  bool any() const { return first < last; }
};
constexpr Kernels kAll{0, std::numeric_limits<std::uint32_t>::max()};

/// A frozen projection has no weight-gradient kernel, but its GEMM counts like any other.
bool has_weight_gemm(const Operator& op) {
  return !op.wgrad.empty() || op.projection.kind != Projection::Kind::kNone;
}

/// Returns the operators' indices in the order in which torchtitan runs them. Its latent attention
/// projects the queries before the keys and values.
std::vector<std::size_t> in_torchtitan_order(const OperatorGraph& graph) {
  std::vector<std::size_t> order(graph.operators.size());
  std::iota(order.begin(), order.end(), 0);
  const auto find = [&](Projection::Kind kind) {
    return std::ranges::find(order, kind,
                             [&](std::size_t i) { return graph.operators[i].projection.kind; });
  };
  const auto down = find(Projection::Kind::kKeyValueDown), up = find(Projection::Kind::kKeyValueUp);
  if (down < up && up != order.end()) std::rotate(down, down + 1, up);
  return order;
}

/// Returns, for each operator, the forward kernels to recompute because torchtitan does not save
/// their outputs. The outputs of routers, grouped GEMMs and torchao's FP4 GEMM are never
/// saved; all-to-all outputs are saved if `list.all_to_alls` is set.
///
/// stepcast models the QKV projection as one GEMM, whereas torchtitan uses three and recomputes the
/// key projection. That recomputation is about 2 % of a layer's work and is ignored.
std::vector<Kernels> all_but_the_dear(const OperatorGraph& graph, SaveList list) {
  std::vector<Kernels> again(graph.operators.size());
  std::size_t products = 0;
  for (const std::size_t index : in_torchtitan_order(graph)) {
    const Operator& op = graph.operators[index];
    const bool moves_tokens =
        op.role == OperatorRole::kDispatch || op.role == OperatorRole::kCombine;
    const bool is_kept = op.attention_core || op.always_again || has_weight_gemm(op) ||
                         (moves_tokens && list.all_to_alls);
    again[index] = is_kept ? Kernels{} : kAll;
    if (!has_weight_gemm(op)) continue;
    const std::uint32_t casts = num_input_casts(op);
    if (!list.gemms || op.projection.routed || op.projection.kind == Projection::Kind::kRouter ||
        op.forward[casts].kernel.dtype == Dtype::kFp4) {
      again[index] = kAll;
      continue;
    }
    // Recompute every second GEMM. If the gate and up projections of a gated MLP are separate
    // kernels, count them as two GEMMs.
    const auto gemms = static_cast<std::uint32_t>(op.forward.size()) - casts;
    const bool apart = op.wgrad.empty() ? op.projection.kind == Projection::Kind::kGateUp
                                        : op.wgrad.size() == gemms;
    const std::uint32_t count = apart ? gemms : 1;
    for (std::uint32_t i = casts; i < casts + count; ++i)
      if (++products % 2 == 0) again[index] = count == 1 ? kAll : Kernels{i, i + 1};
  }
  return again;
}

/// Cancels the recomputation of operators whose outputs are read neither by the backward pass nor
/// by another recomputed operator. `again` holds the kernels to recompute for each operator.
void leave_out_unread(const OperatorGraph& graph, std::vector<Kernels>& again) {
  std::vector<bool> read(graph.tensors.size(), false);
  const auto note = [&](const std::vector<TensorId>& tensors) {
    for (const TensorId t : tensors) read[t] = true;
  };
  for (const Operator& op : graph.operators) {
    note(op.saved);
    // Mark the inputs of every linear operator as read. Even if the operator saves only a copy of
    // its input, recomputing that copy reads the input.
    if (op.wgrad.empty()) continue;
    note(op.inputs);
    note(op.constants);
  }
  for (std::size_t i = graph.operators.size(); i-- > 0;) {
    const Operator& op = graph.operators[i];
    const auto results =
        std::span(op.outputs).first(op.wgrad.empty() ? op.outputs.size() : op.wgrad.size());
    if (std::ranges::none_of(results, [&](TensorId t) { return read[t]; })) again[i] = {};
    if (!again[i].any() && !op.always_again) continue;
    note(op.inputs);
    note(op.constants);
  }
}

}  // namespace

void save_outputs_of_kept_gemms(OperatorGraph& graph) {
  const std::vector<Kernels> again = all_but_the_dear(graph, {});
  for (std::size_t i = 0; i < again.size(); ++i) {
    Operator& op = graph.operators[i];
    if (!has_weight_gemm(op) || again[i].any()) continue;
    const auto save = [&](TensorId tensor) {
      if (std::ranges::count(op.saved, tensor) == 0) op.saved.push_back(tensor);
    };
    save(op.outputs.front());
    for (const SlotExchange& exchange : op.exchanges)
      if (exchange.when == SlotExchange::When::kAfterForward && exchange.from.tensor == op.full)
        save(op.full);
  }
}

void save_inputs_of_attention(OperatorGraph& graph) {
  const std::vector<Kernels> again = all_but_the_dear(graph, {});
  // Latent attention's values are a view, which keeps the up-projection's whole output alive.
  std::int64_t viewed = 0;
  for (std::size_t i = 0; i < again.size(); ++i) {
    Operator& op = graph.operators[i];
    if (op.projection.kind == Projection::Kind::kKeyValueUp && again[i].any())
      viewed = graph.tensors[op.outputs.front()].elements;
    if (!op.attention_core || op.forward.empty()) continue;
    const Kernel& kernel = op.forward.front().kernel;
    if (kernel.kind != KernelKind::kFlashAttentionForward) continue;
    // A frozen layer's graph is a copy of a graph that has the tensor already.
    const std::string name = op.name + ".cached_inputs";
    if (graph.tensors[op.outputs.back()].name == name) continue;
    const AttentionDims dims = attention_dims(kernel);
    const std::int64_t queries_and_keys =
        dims.batch * (dims.heads * dims.queries + dims.kv_heads * dims.keys) * dims.head_dim;
    op.outputs.push_back(static_cast<TensorId>(graph.tensors.size()));
    op.saved.push_back(op.outputs.back());
    graph.tensors.push_back(
        {.name = name, .elements = queries_and_keys + viewed, .dtype = kernel.dtype});
  }
}

void recompute_cheap_operators(const OperatorGraph& graph, GraphSteps& steps, SaveList saved) {
  std::vector<Kernels> again = all_but_the_dear(graph, saved);
  leave_out_unread(graph, again);
  StepList list;
  const StepList& forward = steps.of(Pass::kForward);
  for (std::size_t i = 0; i < forward.size(); ++i) {
    GraphStep step = forward[i];
    const Kernels& kernels = again[step.op];
    const bool is_whole = kernels.last == kAll.last;
    if (!kernels.any() && (i == 0 || forward[i - 1].op != step.op))
      std::ranges::copy(input_steps_again(graph, steps, step.op), std::back_inserter(list));
    if (!kernels.any()) continue;
    step.again = true;
    if (step.kind != GraphStep::Kind::kKernels || is_whole) {
      list.push_back(step);
      continue;
    }
    for (const Kernels& part : {Kernels{0, num_input_casts(graph.operators[step.op])}, kernels}) {
      GraphStep some = step;
      some.first = std::max(step.first, part.first);
      some.last = std::min(step.last, part.last);
      if (some.first < some.last) list.push_back(some);
    }
  }
  StepList& backward = steps.of(Pass::kBackward);
  backward.insert(backward.begin(), list.begin(), list.end());
}

}  // namespace stepcast
