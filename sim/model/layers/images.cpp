#include "sim/model/layers/images.h"

#include <cmath>

#include "sim/base/error.h"
#include "sim/compute/dims.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

/// Returns the layout of a microbatch with one row per sample.
Layout rows_of(const GraphBuilder& graph, const Flow& flow) {
  return Layout::dense(graph.shape().batch, flow.elements());
}

OperandRef value_of(const Flow& flow, const Layout& layout) {
  if (!flow.is_data()) return value(flow.tensor, layout);
  return {.source = OperandRef::Source::kTokens, .id = kSampleNumbers, .layout = layout};
}

Flow result_like(GraphBuilder& graph, const std::string& name, Flow flow) {
  flow.tensor = graph.activation(name, graph.shape().batch * flow.elements());
  return flow;
}

std::string size_text(const Flow& flow) {
  return std::to_string(flow.features) + " x " + std::to_string(flow.height) + " x " +
         std::to_string(flow.width);
}

/// Throws if `input` is the raw input data, which only a convolution can read.
void refuse_data(const Flow& input) {
  if (input.is_data())
    throw Error(ErrorKind::kInput,
                "has a layer that cannot read raw input samples; begin with a convolution");
}

/// Returns an operator with only its input and output set. Raw input data is not listed as an
/// input, because it has no gradient.
Operator operator_on(const std::string& name, const Flow& input, const Flow& output) {
  Operator op{.name = name, .outputs = {output.tensor}};
  if (!input.is_data()) op.inputs = {input.tensor};
  return op;
}

}  // namespace

/// Weights are initialized with variance 2 / fan_in [He et al. 2015, Delving Deep into Rectifiers].
Flow add_convolution(GraphBuilder& graph, const Flow& input, const Convolution& layer) {
  if (input.form != Flow::Form::kPlanes)
    throw Error(ErrorKind::kInput,
                "has convolutions, which need feature maps, but its input is tokens; take the "
                "input from an entry of model.parts that outputs feature maps, or use the kind "
                "\"dense\" or \"transformer\"");
  if (input.features % layer.groups != 0 || layer.channels % layer.groups != 0)
    throw Error(ErrorKind::kInput, "groups = " + std::to_string(layer.groups) +
                                       " must divide the " + std::to_string(input.features) +
                                       " input channels and the " + std::to_string(layer.channels) +
                                       " output channels");
  const std::int64_t padding = layer.padding.value_or((layer.width - 1) / 2);
  const std::int64_t rows = layer.padding.value_or((layer.height - 1) / 2);
  const ConvolutionDims dims{.images = graph.shape().batch,
                             .in_channels = input.features,
                             .height = input.height,
                             .width = input.width,
                             .out_channels = layer.channels,
                             .window_height = layer.height,
                             .window_width = layer.width,
                             .stride = layer.stride,
                             .padding = padding,
                             .groups = layer.groups,
                             .fewer_rows = padding - rows};
  if (input.height + 2 * rows < layer.height || input.width + 2 * padding < layer.width)
    throw Error(ErrorKind::kInput, "a window of " + std::to_string(layer.height) + " x " +
                                       std::to_string(layer.width) + " does not fit into " +
                                       size_text(input) + "; use a larger image or fewer strides");
  const Flow output = result_like(
      graph, layer.name,
      {.features = layer.channels, .height = dims.out_height(), .width = dims.out_width()});
  const std::int64_t fan_in = input.features / layer.groups * layer.height * layer.width;
  const auto held = [&](const char* what, const WeightShape& shape) {
    const std::string name = layer.name + what;
    const auto known = layer.shared ? graph.find_weight(name) : std::nullopt;
    return known ? *known : graph.weight({.name = name, .shape = shape});
  };
  const WeightId weight =
      held(".weight", {.rows = layer.channels,
                       .columns = fan_in,
                       .deviation = std::sqrt(2 / static_cast<double>(fan_in))});
  const auto call = [&](KernelKind kind, std::vector<OperandRef> operands) {
    return kernel_call(graph, kind, to_dims(dims), std::move(operands));
  };
  const Layout x = rows_of(graph, input), y = rows_of(graph, output);
  Operator op = operator_on(layer.name, input, output);
  op.weights = {weight};
  op.forward = {call(KernelKind::kConvolutionForward,
                     {value_of(input, x), graph.held(weight), value(output.tensor, y)})};
  op.wgrad = {call(KernelKind::kConvolutionWgrad, {value_of(input, x), gradient(output.tensor, y),
                                                   graph.gradient_of_weight(weight)})};
  if (layer.bias) {
    // Model the bias kernels as copies with the same memory traffic. Adding the bias reads and
    // writes the output, like a full copy. The bias gradient only reads the output's gradient, like
    // a copy of half the size.
    op.weights.push_back(held(".bias", {.columns = layer.channels, .initial = Initial::kZeros}));
    op.forward.push_back(
        graph.streaming(KernelKind::kCopy, y.elements(), 0, {absent(), value(output.tensor, y)}));
    op.wgrad.push_back(graph.streaming(KernelKind::kCopy, y.elements() / 2, 0,
                                       {absent(), graph.gradient_of_weight(op.weights.back())}));
    graph.notes().timing_only = "convolution biases have no kernel";
  }
  if (!input.is_data()) {
    op.saved = {input.tensor};
    op.backward = {
        call(KernelKind::kConvolutionDgrad,
             {graph.held(weight), gradient(output.tensor, y), gradient(input.tensor, x)})};
  }
  // Eager PyTorch keeps images channels first, so cuDNN converts the operands of each pass for the
  // tensor cores. Pointwise and depthwise convolutions have kernels for that layout.
  const Traits& traits = graph.shape().traits;
  if (traits.pooling_indices && !traits.fused_norm && size_of(graph.shape().dtype) == 2 &&
      layer.groups < input.features && (layer.height * layer.width > 1 || layer.stride > 1)) {
    const auto convert = [&](const OperandRef& result) {
      return graph.streaming(KernelKind::kCopy, x.elements() + y.elements(), 0, {absent(), result});
    };
    op.forward.push_back(convert(value(output.tensor, y)));
    op.wgrad.push_back(convert(graph.gradient_of_weight(weight)));
    if (!input.is_data()) op.backward.push_back(convert(gradient(input.tensor, x)));
  }
  graph.add(std::move(op));
  return output;
}

Flow add_batch_norm(GraphBuilder& graph, const std::string& name, const Flow& input) {
  const Flow output = result_like(graph, name, input);
  const auto vector = [&](const char* what, Initial initial) {
    return graph.weight(
        {.name = name + what, .shape = {.columns = input.features, .initial = initial}});
  };
  const WeightId weight = vector(".weight", Initial::kOnes),
                 bias = vector(".bias", Initial::kZeros);
  const Layout all = rows_of(graph, input);
  const auto call = [&](KernelKind kind, std::vector<OperandRef> operands) {
    return kernel_call(graph, kind, {graph.shape().batch, input.features, input.positions()},
                       std::move(operands));
  };
  Operator op = operator_on(name, input, output);
  op.saved = {input.tensor};
  op.weights = {weight, bias};
  op.role = OperatorRole::kNorm;
  op.forward = {call(KernelKind::kBatchNormForward,
                     {value(input.tensor, all), graph.held(weight), graph.held(bias),
                      value(output.tensor, all), absent(), absent()})};
  op.backward = {call(KernelKind::kBatchNormBackward,
                      {value(input.tensor, all), graph.held(weight), gradient(output.tensor, all),
                       gradient(input.tensor, all), graph.gradient_of_weight(weight),
                       graph.gradient_of_weight(bias)})};
  graph.add(std::move(op));
  return output;
}

Flow add_frozen_norm(GraphBuilder& graph, const std::string& name, const Flow& input) {
  Flow output = input;
  output.tensor = add_copy(graph, name, input.tensor, rows_of(graph, input));
  graph.notes().timing_only = "frozen norms have no running statistics";
  return output;
}

Flow add_squeeze_and_excite(GraphBuilder& graph, const std::string& name, const Flow& input,
                            std::int64_t squeezed, KernelArguments::Function function) {
  Flow flow = add_mean_of_planes(graph, name + ".mean", input);
  const auto linear = [&](const char* what, std::int64_t outputs) {
    flow.tensor = graph.linear({.name = name + what,
                                .input = flow.tensor,
                                .rows = graph.shape().batch,
                                .inputs = flow.features,
                                .outputs = outputs,
                                .bias = true});
    flow.features = outputs;
  };
  linear(".squeeze", squeezed);
  flow = add_function(graph, name + ".function", flow, function);
  linear(".excite", input.features);
  const Flow output = result_like(graph, name, input);
  const Layout all = rows_of(graph, input), factors = rows_of(graph, flow);
  const auto call = [&](KernelKind kind, std::vector<OperandRef> operands) {
    return kernel_call(graph, kind, {graph.shape().batch, input.features, input.positions()},
                       std::move(operands));
  };
  Operator op{.name = name,
              .inputs = {input.tensor, flow.tensor},
              .outputs = {output.tensor},
              .saved = {input.tensor, flow.tensor}};
  op.forward = {
      call(KernelKind::kScaleChannelsForward,
           {value(input.tensor, all), value(flow.tensor, factors), value(output.tensor, all)})};
  op.backward = {
      call(KernelKind::kScaleChannelsBackward,
           {value(input.tensor, all), value(flow.tensor, factors), gradient(output.tensor, all),
            gradient(input.tensor, all), gradient(flow.tensor, factors)})};
  graph.add(std::move(op));
  graph.notes().timing_only = "there is no kernel for channel scaling (squeeze-and-excitation)";
  return output;
}

/// Upsampling reuses the backward kernel of average pooling, which broadcasts each element to its
/// window.
Flow add_upsampling(GraphBuilder& graph, const std::string& name, const Flow& input,
                    std::int64_t height, std::int64_t width) {
  const Flow output =
      result_like(graph, name, {.features = input.features, .height = height, .width = width});
  const std::int64_t planes = graph.shape().batch * input.features;
  const Layout x = Layout::dense(planes, input.positions()),
               y = Layout::dense(planes, output.positions());
  const std::int64_t padding = 2 * input.height > height ? 1 : 0;
  const auto call = [&](KernelKind kind, std::vector<OperandRef> operands) {
    return kernel_call(graph, kind, {planes, height, width, 2, 2, padding}, std::move(operands));
  };
  Operator op = operator_on(name, input, output);
  op.forward = {
      call(KernelKind::kAveragePoolingBackward, {value(input.tensor, x), value(output.tensor, y)})};
  op.backward = {call(KernelKind::kAveragePoolingForward,
                      {gradient(output.tensor, y), gradient(input.tensor, x)})};
  graph.add(std::move(op));
  graph.notes().timing_only = "the upsampling kernel is only simulated";
  return output;
}

Flow add_function(GraphBuilder& graph, const std::string& name, const Flow& input,
                  KernelArguments::Function function) {
  Flow output = input;
  // ReLU can save its output instead of its input, since both are positive at the same elements.
  output.tensor = add_elementwise(graph, name, input.tensor, rows_of(graph, input), function,
                                  function == KernelArguments::Function::kRelu);
  return output;
}

Flow add_pooling(GraphBuilder& graph, const Flow& input, const Pooling& layer) {
  refuse_data(input);
  const std::int64_t planes = graph.shape().batch * input.features;
  if (std::min(input.height, input.width) + 2 * layer.padding < layer.window)
    throw Error(ErrorKind::kInput, "a window of " + std::to_string(layer.window) +
                                       " does not fit into " + size_text(input));
  const auto side = [&](std::int64_t length) {
    return (length + 2 * layer.padding - layer.window) / layer.stride + 1;
  };
  const Flow output = result_like(
      graph, layer.name,
      {.features = input.features, .height = side(input.height), .width = side(input.width)});
  const Layout x = Layout::dense(planes, input.positions()),
               y = Layout::dense(planes, output.positions());
  const auto call = [&](KernelKind kind, std::vector<OperandRef> operands) {
    return kernel_call(
        graph, kind, {planes, input.height, input.width, layer.window, layer.stride, layer.padding},
        std::move(operands));
  };
  Operator op = operator_on(layer.name, input, output);
  const OperandRef dx = gradient(input.tensor, x), dy = gradient(output.tensor, y);
  if (layer.maximum) {
    op.saved = {input.tensor};
    op.forward = {
        call(KernelKind::kMaxPoolingForward, {value(input.tensor, x), value(output.tensor, y)})};
    if (graph.shape().traits.pooling_indices) {
      op.outputs.push_back(graph.tensor(layer.name + ".indices", 2 * y.elements(), Dtype::kFp32));
      op.saved.push_back(op.outputs.back());
      op.forward.push_back(graph.streaming(KernelKind::kCopy, y.elements(), 0,
                                           {absent(), value(op.outputs.back(), y)}));
    }
    op.backward = {call(KernelKind::kMaxPoolingBackward, {value(input.tensor, x), dy, dx})};
  } else {
    op.forward = {call(KernelKind::kAveragePoolingForward,
                       {value(input.tensor, x), value(output.tensor, y)})};
    op.backward = {call(KernelKind::kAveragePoolingBackward, {dy, dx})};
  }
  graph.add(std::move(op));
  return output;
}

Flow add_mean_of_planes(GraphBuilder& graph, const std::string& name, const Flow& input) {
  Flow planes = input;
  if (input.height != input.width) {
    // The kernel takes square windows, so time the nearest square with at most as many pixels.
    planes.height = planes.width =
        static_cast<std::int64_t>(std::sqrt(static_cast<double>(input.positions())));
    graph.notes().timing_only = "global average pooling has a kernel only for square feature maps";
  }
  return add_pooling(graph, planes,
                     {.name = name, .maximum = false, .window = planes.width, .stride = 1});
}

Flow add_sum(GraphBuilder& graph, const std::string& name, const Flow& branch, const Flow& other) {
  refuse_data(branch);
  refuse_data(other);
  if (branch.features != other.features || branch.height != other.height ||
      branch.width != other.width)
    throw Error(ErrorKind::kInput, "can't add " + size_text(branch) + " to " + size_text(other));
  const Flow output = result_like(graph, name, branch);
  add_bias_dropout_sum(graph, name, rows_of(graph, branch), branch.tensor, other.tensor,
                       output.tensor);
  return output;
}

}  // namespace stepcast
