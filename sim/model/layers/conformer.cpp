#include "sim/model/layers/conformer.h"

#include <string>
#include <vector>

#include "sim/model/layers/audio.h"
#include "sim/model/layers/layers.h"
#include "sim/model/layers/sequences.h"

namespace stepcast {
namespace {

using Function = KernelArguments::Function;

/// Appends a gated linear unit, in which the second half of each row gates the first.
Flow add_gate(GraphBuilder& graph, const std::string& name, const Flow& both) {
  const std::int64_t rows = graph.shape().batch * both.positions(), width = both.features / 2;
  const auto half = [&](std::int64_t first) {
    return value(both.tensor, Layout::columns_of(rows, 2 * width, first, width));
  };
  graph.add(gate_operator(graph, name, half(width), half(0), KernelArguments{}.function));
  Flow output = both;
  output.features = width;
  output.tensor = graph.last_output();
  return output;
}

TensorId add_linear(GraphBuilder& graph, const std::string& name, const Flow& input,
                    std::int64_t outputs, bool ends_branch = false) {
  return graph.linear({.name = name,
                       .input = input.tensor,
                       .rows = graph.shape().batch * input.positions(),
                       .inputs = input.features,
                       .outputs = outputs,
                       .bias = true,
                       .ends_branch = ends_branch});
}

TensorId add_convolution_module(GraphBuilder& graph, TensorId input, std::int64_t window) {
  const std::int64_t width = graph.model().hidden_size;
  Flow flow{.tensor = input,
            .form = Flow::Form::kTokens,
            .features = width,
            .width = graph.shape().seq_len};
  flow.tensor = add_linear(graph, "convolution.in", flow, 2 * width);
  flow.features = 2 * width;
  flow =
      add_planes_of_frames(graph, "convolution.planes", add_gate(graph, "convolution.gate", flow));
  flow = add_convolution(
      graph, flow,
      {.name = "convolution", .channels = width, .width = window, .groups = width, .bias = true});
  flow = add_batch_norm(graph, "convolution.norm", flow);
  flow = add_function(graph, "convolution.activation", flow, Function::kSilu);
  flow = add_frames_of_planes(graph, "convolution.frames", flow);
  return add_linear(graph, "convolution.out", flow, width, true);
}

}  // namespace

TensorId add_conformer_layer(GraphBuilder& graph, TensorId stream, std::int64_t window) {
  const auto add_branch = [&](const std::string& name, auto&& branch) {
    stream = add_residual(graph, name + ".residual",
                          branch(add_norm(graph, name + ".norm", stream)), stream);
  };
  const auto half_mlp = [&](const std::string& name) {
    add_branch(name, [&](TensorId x) {
      const std::size_t first = graph.num_operators();
      const TensorId output = add_mlp(graph, x, name, graph.model().ffn_hidden_size);
      graph.set_roles(first, OperatorRole::kMlp);
      return output;
    });
  };
  half_mlp("mlp1");
  add_branch("attention", [&](TensorId x) {
    return add_relative_attention(graph, x, {.both_directions = true});
  });
  add_branch("convolution", [&](TensorId x) { return add_convolution_module(graph, x, window); });
  half_mlp("mlp2");
  return add_norm(graph, "norm", stream);
}

Flow add_fewer_frames(GraphBuilder& graph, const Flow& audio, std::int64_t channels,
                      std::int64_t times) {
  Flow flow = audio;
  for (std::int64_t i = 1; i <= times; ++i) {
    const std::string name = "conv" + std::to_string(i);
    flow = add_convolution(
        graph, flow,
        {.name = name, .channels = channels, .height = 3, .width = 3, .stride = 2, .bias = true});
    flow = add_function(graph, name + ".relu", flow, Function::kRelu);
  }
  // Flatten each frame channel by channel, with the frequencies of a channel contiguous.
  const std::int64_t samples = graph.shape().batch;
  const Layout planes{.rows = flow.height,
                      .columns = flow.width,
                      .row_stride = flow.width,
                      .outer = {.count = samples, .stride = flow.elements()},
                      .inner = {.count = flow.features, .stride = flow.positions()}};
  Layout rows = planes;
  rows.row_stride = flow.features * flow.width;
  rows.inner.stride = flow.width;
  Flow frames{
      .form = Flow::Form::kTokens, .features = flow.features * flow.width, .width = flow.height};
  frames.tensor = add_pieces(graph, "frames", samples * frames.elements(),
                             {{.from = flow.tensor, .at = planes, .to = rows}});
  frames.tensor = add_linear(graph, "linear", frames, graph.model().hidden_size);
  frames.features = graph.model().hidden_size;
  return frames;
}

}  // namespace stepcast
