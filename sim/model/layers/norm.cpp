// Norms and the residual sums between which they stand.
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

/// Casts to fp32 and back are kernels of their own, and autograd keeps the fp32 copy. A norm that
/// is written out in fp32 saves three such tensors. Transformers saves no 16-bit input.
void unfuse(GraphBuilder& graph, Operator& op, const Layout& all) {
  const std::int64_t elements = all.elements();
  const TensorId x = op.inputs.front();
  const TensorId copy =
      graph.tensor(op.name + ".fp32", (graph.model().fp32_norm ? 3 : 1) * elements, Dtype::kFp32);
  if (graph.shape().traits.attn_implementation != AttentionApi::kNative &&
      graph.size_of(x) < graph.size_of(copy)) {
    op.saved.clear();
    op.backward.front().operands.front() = value(copy, all);
  }
  const KernelCall cast =
      graph.streaming(KernelKind::kCopy, elements, 0, {value(x, all), value(copy, all)});
  const KernelCall cast_back =
      graph.streaming(KernelKind::kCopy, elements, 0, {value(copy, all), gradient(x, all)});
  op.forward.insert(op.forward.end(), {cast, cast});
  op.backward.insert(op.backward.end(), {cast_back, cast_back});
  op.outputs.push_back(copy);
  op.saved.push_back(copy);
}

/// On an fp32 residual stream, a layer norm moves 4 more bytes per element forward and 14 backward.
/// Each linear module that reads it casts and saves the result (6 bytes), and casts the gradient,
/// which autograd then adds (18 bytes).
void add_autocast_copies(GraphBuilder& graph, Operator& op, const Layout& all,
                         std::int64_t readers) {
  const auto copy = [&](std::int64_t bytes, const OperandRef& tensor) {
    return graph.streaming(KernelKind::kCopy, all.elements() * bytes / 4, 0, {tensor, tensor});
  };
  op.forward.push_back(copy(4 + 6 * readers, value(op.outputs.front(), all)));
  op.backward.push_back(copy(14 + 18 * readers, gradient(op.inputs.front(), all)));
  if (readers == 1) return;
  const TensorId casts = graph.activation(op.name + ".casts", (readers - 1) * all.elements());
  graph.set_for_weight_gradient(casts);
  op.forward.back().operands.back() = value(casts, all);
  op.outputs.push_back(casts);
  op.saved.push_back(casts);
}

/// An eager RMS norm saves the input in fp32 and the normalized rows, but no 16-bit input. Under
/// autocast the input is in fp32 already, and each linear module saves its own cast of the result.
void unfuse_rms_norm(GraphBuilder& graph, Operator& op, const NormRows& of) {
  const Layout all = Layout::dense(of.rows, of.width);
  const TensorId input = op.inputs.front();
  const bool autocast = graph.size_of(input) == Bytes(size_of(Dtype::kFp32) * all.elements());
  const bool in_fp32 = autocast || graph.shape().traits.fp32_norm || graph.model().fp32_norm;
  const auto save = [&](const char* name, std::int64_t copies, Dtype dtype) {
    op.outputs.push_back(graph.tensor(op.name + name, copies * all.elements(), dtype));
    op.saved.push_back(op.outputs.back());
    return op.outputs.back();
  };
  if (!autocast) op.saved.clear();
  const Dtype storage = graph.shape().storage();
  const TensorId normalized = save(".normalized", 1, in_fp32 ? Dtype::kFp32 : storage);
  graph.set_for_weight_gradient(normalized);
  const TensorId wide = autocast ? input : save(".fp32", 1, Dtype::kFp32);
  const auto copy = [&](const OperandRef& from, const OperandRef& to) {
    return graph.streaming(KernelKind::kCopy, all.elements(), 0, {from, to});
  };
  op.forward.push_back(copy(value(input, all), value(wide, all)));
  op.forward.push_back(copy(value(wide, all), value(normalized, all)));
  if (autocast && graph.shape().fp32_residual && of.readers > 1) {
    const TensorId casts = save(".casts", of.readers - 1, storage);
    graph.set_for_weight_gradient(casts);
    op.forward.insert(op.forward.end(), static_cast<std::size_t>(of.readers - 1),
                      copy(value(normalized, all), value(casts, all)));
  }
  op.backward.front().operands.front() = value(wide, all);
  op.backward.insert(op.backward.end(), 2, copy(value(wide, all), gradient(input, all)));
}

/// DTensor gathers and scatters the sequence dimension through a concatenation of the whole tensor,
/// unless the batch is one sequence or torch.compile fuses it. A norm stands between a
/// reduce-scatter and an all-gather, so it times both copies.
void add_sequence_copies(GraphBuilder& graph, Operator& op, const Layout& all) {
  const LocalShape& shape = graph.shape();
  if (!shape.traits.dtensor || !shape.splits_sequence() || shape.batch == 1 ||
      all.rows != shape.local_tokens())
    return;
  const auto copy = [&](const OperandRef& tensor) {
    return graph.streaming(KernelKind::kCopy, 2 * shape.tp * all.elements(), 0, {tensor, tensor});
  };
  op.forward.push_back(copy(value(op.outputs.front(), all)));
  op.backward.push_back(copy(gradient(op.inputs.front(), all)));
}

}  // namespace

TensorId add_norm(GraphBuilder& graph, const std::string& name, TensorId input,
                  std::int64_t readers) {
  return add_norm_of_width(graph, name, input, graph.model().hidden_size, readers);
}

TensorId add_norm_of_width(GraphBuilder& graph, const std::string& name, TensorId input,
                           std::int64_t width, std::int64_t readers) {
  return add_norm_of_rows(graph, name, input,
                          {.rows = graph.shape().local_tokens(),
                           .width = width,
                           .partial = graph.shape().splits_sequence(),
                           .readers = readers});
}

TensorId add_norm_of_rows(GraphBuilder& graph, const std::string& name, TensorId input,
                          const NormRows& of) {
  const Model& model = graph.model();
  const std::int64_t tokens = of.rows, hidden = of.width;
  const bool rms = model.norm == Norm::kRmsNorm;
  const Layout all = Layout::dense(tokens, hidden);
  const TensorId output = graph.activation(name, tokens * hidden);
  Operator op{.name = name,
              .inputs = {input},
              .outputs = {output},
              .saved = {input},
              .role = OperatorRole::kNorm};
  const auto vector = [&](bool exists, const char* part, Initial initial) {
    if (!exists) return std::pair(absent(), absent());
    op.weights.push_back(graph.weight({.name = name + part,
                                       .shape = {.columns = hidden, .initial = initial},
                                       .partial_gradient = of.partial}));
    return std::pair(graph.held(op.weights.back()), graph.gradient_of_weight(op.weights.back()));
  };
  const auto [weight, weight_gradient] = vector(model.norm_weights, ".weight", Initial::kOnes);
  const auto [bias, bias_gradient] = vector(model.norm_bias, ".bias", Initial::kZeros);
  op.forward = {graph.streaming(rms ? KernelKind::kRmsNormForward : KernelKind::kLayerNormForward,
                                tokens, hidden,
                                {value(input, all), weight, bias, value(output, all)})};
  op.backward = {graph.streaming(
      rms ? KernelKind::kRmsNormBackward : KernelKind::kLayerNormBackward, tokens, hidden,
      {value(input, all), weight, gradient(output, all), gradient(input, all), weight_gradient,
       bias_gradient})};
  if (!graph.shape().traits.fused_norm) {
    if (!rms && graph.shape().fp32_residual && !model.fp32_norm &&
        graph.size_of(input) == Bytes(size_of(Dtype::kFp32) * all.elements()))
      add_autocast_copies(graph, op, all, of.readers);
    else if (!rms)
      unfuse(graph, op, all);
    if (rms && !graph.shape().traits.rms_norm_kernel) unfuse_rms_norm(graph, op, of);
    add_sequence_copies(graph, op, all);
  }
  graph.add(std::move(op));
  return output;
}

TensorId add_residual(GraphBuilder& graph, const std::string& name, TensorId branch,
                      TensorId residual) {
  const std::int64_t tokens = graph.shape().local_tokens(), hidden = graph.model().hidden_size;
  const TensorId output = graph.activation(name, graph.shape().residual_elements(hidden));
  return add_bias_dropout_sum(graph, name, Layout::dense(tokens, hidden), branch, residual, output,
                              has_hidden_dropout(graph.model()));
}

TensorId add_bias_dropout_sum(GraphBuilder& graph, const std::string& name, const Layout& all,
                              TensorId branch, TensorId residual, TensorId output, bool dropout) {
  const std::int64_t elements = all.elements();
  const bool sums = residual != kNoTensor;
  const TensorId mask = dropout ? graph.mask(name + ".mask", elements) : kNoTensor;
  const OperandRef mask_operand = dropout ? value(mask, all) : absent();
  // Without dropout, forward is the plain sum, and backward the sum of the gradients of both uses
  // of the residual stream: about the same traffic.
  Operator op{.name = name, .inputs = {branch, residual}, .outputs = {output}};
  if (!sums) op.inputs.pop_back();
  op.forward = {graph.streaming(
      KernelKind::kResidualDropoutForward, elements, 0,
      {value(branch, all), graph.take_bias(branch), sums ? value(residual, all) : absent(),
       absent(), value(output, all), mask_operand})};
  op.backward = {graph.streaming(KernelKind::kResidualDropoutBackward, elements, 0,
                                 {gradient(output, all), mask_operand, gradient(branch, all),
                                  sums ? gradient(residual, all) : absent(), absent()})};
  if (dropout) {
    op.outputs.push_back(mask);
    op.saved.push_back(mask);
  }
  graph.add(std::move(op));
  return output;
}

}  // namespace stepcast
