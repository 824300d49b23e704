// The feed-forward block: up (and gate), activation, down.
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

KernelArguments::Function function_of(Activation activation) {
  switch (activation) {
    case Activation::kGelu:
      return KernelArguments::Function::kGelu;
    case Activation::kRelu:
      return KernelArguments::Function::kRelu;
    case Activation::kSwiglu:
      return KernelArguments::Function::kSilu;
    case Activation::kSquaredRelu:
      return KernelArguments::Function::kSquaredRelu;
  }
  return {};
}

TensorId add_one_input_activation(GraphBuilder& graph, const std::string& name, TensorId up,
                                  std::int64_t tokens, std::int64_t ffn) {
  const Layout all = Layout::dense(tokens, ffn);
  const Activation activation = graph.model().activation;
  const TensorId output =
      add_elementwise(graph, name, up, all, function_of(activation),
                      activation == Activation::kRelu &&
                          graph.shape().traits.attn_implementation != AttentionApi::kNative);
  Operator& op = graph.last_operator();
  if (!graph.shape().traits.fused_bias_gelu && graph.model().linear_bias)  // the bias
    op.forward.insert(op.forward.begin(), graph.streaming(KernelKind::kCopy, all.elements(), 0,
                                                          {value(up, all), value(output, all)}));
  return output;
}

/// act(gate) * up, two tensors or the two halves of each row of one. Unfused, the activated gate is
/// a tensor of its own and is kept for the product.
TensorId add_gated_activation(GraphBuilder& graph, const std::string& name, TensorId gate_in,
                              TensorId up, std::int64_t tokens, std::int64_t ffn) {
  const std::int64_t elements = tokens * ffn;
  const Layout all = Layout::dense(tokens, ffn);
  const bool apart = gate_in != up;
  const Layout gate = apart ? all : Layout::columns_of(tokens, 2 * ffn, 0, ffn);
  const Layout factor = apart ? all : Layout::columns_of(tokens, 2 * ffn, ffn, ffn);
  const KernelArguments arguments{.function = function_of(graph.model().activation)};
  Operator op =
      gate_operator(graph, name, value(gate_in, gate), value(up, factor), arguments.function);
  const TensorId output = op.outputs.front();
  if (!graph.shape().traits.fused_bias_gelu) {
    const TensorId activated =
        graph.activation(name.substr(0, name.rfind('.')) + ".activated_gate", elements);
    op.outputs.push_back(activated);
    op.saved.push_back(activated);
    op.forward.insert(op.forward.begin(),
                      graph.streaming(KernelKind::kGeluForward, elements, 0,
                                      {value(gate_in, gate), value(activated, all)}, arguments));
    op.backward.push_back(graph.streaming(
        KernelKind::kGeluBackward, elements, 0,
        {value(activated, all), gradient(output, all), gradient(gate_in, gate)}, arguments));
  }
  graph.add(std::move(op));
  return output;
}

/// Returns an FP8 copy of `input`, which the activation function reads and saves in its place.
/// Returns `input` unless the training has `fp8_activation_input`.
TensorId add_fp8_copy(GraphBuilder& graph, const std::string& name, TensorId input) {
  if (!graph.shape().fp8_activation_input || !graph.shape().scales_products()) return input;
  const std::int64_t elements = graph.size_of(input).value() / size_of(graph.shape().storage());
  const TensorId output = graph.tensor(name, elements, Dtype::kFp8);
  const Layout all = Layout::dense(1, elements);
  graph.add({.name = name,
             .inputs = {input},
             .outputs = {output},
             .forward = {{.kernel = cast_kernel(elements, Bytes(elements)),
                          .operands = {value(input, all), value(output, all)}}},
             .backward = {graph.streaming(KernelKind::kCopy, elements, 0,
                                          {gradient(output, all), gradient(input, all)})}});
  return output;
}

}  // namespace

TensorId add_elementwise(GraphBuilder& graph, const std::string& name, TensorId input,
                         const Layout& all, KernelArguments::Function function, bool saves_output) {
  const TensorId output = graph.activation(name, all.elements());
  const TensorId saved = saves_output ? output : input;
  const KernelArguments arguments{.function = function};
  graph.add({.name = name,
             .inputs = {input},
             .outputs = {output},
             .saved = {saved},
             .forward = {graph.streaming(KernelKind::kGeluForward, all.elements(), 0,
                                         {value(input, all), value(output, all)}, arguments)},
             .backward = {graph.streaming(
                 KernelKind::kGeluBackward, all.elements(), 0,
                 {value(saved, all), gradient(output, all), gradient(input, all)}, arguments)}});
  return output;
}

Operator gate_operator(GraphBuilder& graph, const std::string& name, const OperandRef& gate,
                       const OperandRef& input, KernelArguments::Function function) {
  const Layout all = Layout::dense(gate.layout.rows, gate.layout.columns);
  const TensorId output = graph.activation(name, all.elements());
  const KernelArguments arguments{.function = function};
  std::vector<TensorId> inputs = {gate.id};
  if (input.id != gate.id) inputs.push_back(input.id);
  return {.name = name,
          .inputs = inputs,
          .outputs = {output},
          .saved = inputs,
          .forward = {graph.streaming(KernelKind::kSwigluForward, all.elements(), 0,
                                      {gate, input, value(output, all)}, arguments)},
          .backward = {
              graph.streaming(KernelKind::kSwigluBackward, all.elements(), 0,
                              {gate, input, gradient(output, all), gradient(gate.id, gate.layout),
                               gradient(input.id, input.layout)},
                              arguments)}};
}

TensorId add_activation(GraphBuilder& graph, const std::string& name, TensorId up,
                        std::int64_t tokens, std::int64_t ffn) {
  up = add_fp8_copy(graph, name + ".fp8_input", up);
  return graph.model().gated_mlp ? add_gated_activation(graph, name, up, up, tokens, ffn)
                                 : add_one_input_activation(graph, name, up, tokens, ffn);
}

TensorId add_mlp(GraphBuilder& graph, TensorId input, const std::string& name,
                 std::int64_t whole_ffn) {
  const Model& model = graph.model();
  const std::int64_t tokens = graph.shape().tokens();
  const std::int64_t ffn = whole_ffn / graph.shape().tp;
  GraphBuilder::Linear layer{.name = name + ".up",
                             .split = SplitAxis::kRows,
                             .input = input,
                             .rows = tokens,
                             .inputs = model.hidden_size,
                             .outputs = ffn,
                             .bias = model.linear_bias,
                             .projection = Projection::Kind::kUp};
  if (model.gated_mlp) {
    layer.projection = Projection::Kind::kGateUp;
    layer.outputs = 2 * ffn;
    layer.sections = {ffn, ffn};
    if (graph.shape().gate_apart) layer.apart = {name + ".gate", name + ".up"};
  }
  const TensorId first = graph.linear(layer);
  TensorId activation = kNoTensor;
  if (layer.apart.empty()) {
    activation = add_activation(graph, name + ".activation", first, tokens, ffn);
  } else {
    const TensorId up = add_fp8_copy(graph, name + ".up.fp8", graph.last_outputs()[1]);
    const TensorId gate = add_fp8_copy(graph, name + ".gate.fp8", first);
    activation = add_gated_activation(graph, name + ".activation", gate, up, tokens, ffn);
  }
  if (const Traits& traits = graph.shape().traits;
      model.activation_tensors > 0 && !traits.fused_bias_gelu &&
      traits.attn_implementation != AttentionApi::kNative) {
    // About two kernels of each pass read and write each such tensor.
    const Layout all = Layout::dense(tokens, model.activation_tensors * ffn);
    const TensorId saved = graph.activation(name + ".intermediates", all.elements());
    Operator& op = graph.last_operator();
    op.saved.push_back(op.outputs.emplace_back(saved));
    op.forward.push_back(
        graph.streaming(KernelKind::kCopy, 2 * all.elements(), 0, {absent(), value(saved, all)}));
    op.backward.push_back(op.forward.back());
  }
  graph.set_submodule(graph.num_operators() - 1, Submodule::kMlpActivation);
  return graph.linear({.name = name + ".down",
                       .split = SplitAxis::kColumns,
                       .input = activation,
                       .rows = tokens,
                       .inputs = ffn,
                       .outputs = model.hidden_size,
                       .bias = model.linear_bias,
                       .ends_branch = true,
                       .projection = Projection::Kind::kDown});
}

}  // namespace stepcast
