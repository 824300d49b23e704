// A convolutional network whose layers are listed in the "layers" field. A table below registers
// each layer type.
#include <algorithm>
#include <array>
#include <utility>

#include "sim/model/layers/images.h"
#include "sim/model/part_kinds/part_kinds.h"

namespace stepcast {
namespace {

using Function = KernelArguments::Function;
/// Settings that a convolutional layer gets from its position in the enclosing model component.
struct Place {
  /// Whether this is the first of a layer's repetitions. Only the first applies the stride.
  bool first = true;
  bool frozen_norm = false;  ///< whether the component's batch norms are frozen
};
using LayerBuild = std::function<Flow(GraphBuilder&, const Flow&, const Place&)>;

constexpr IntegerRange kChannels = {.min = 1, .max = 1'000'000};
constexpr IntegerRange kWindow = {.min = 1, .max = 1'000};

/// Appends the activation function that ends a block, and allows the model to be split into
/// subgraphs just before it. A split after it may be impossible, because ReLU saves its output for
/// the backward pass, and that tensor is also the next block's input.
Flow add_activation(GraphBuilder& graph, const std::string& name, const Flow& input,
                    Function function) {
  graph.begin_stretch("block");
  return add_function(graph, name, input, function);
}

Flow add_norm_at(GraphBuilder& graph, const std::string& name, const Flow& input,
                 const Place& place) {
  return place.frozen_norm ? add_frozen_norm(graph, name, input)
                           : add_batch_norm(graph, name, input);
}

Function read_function(Fields& fields) {
  constexpr std::array<std::string_view, 2> kNames = {"relu", "silu"};
  return fields.choice("activation", kNames, 0) == 0 ? Function::kRelu : Function::kSilu;
}

/// Reads a layer that consists of a convolution, a norm or bias, and an activation.
LayerBuild read_convolution(Fields& fields) {
  Convolution layer{.name = "conv", .channels = fields.integer("channels", kChannels)};
  layer.height = layer.width = fields.integer("window", kWindow);
  layer.stride = fields.integer("stride", kWindow, 1);
  layer.groups = fields.integer("groups", kChannels, 1);
  layer.padding = fields.integer("padding", {.min = 0, .max = layer.width}, (layer.width - 1) / 2);
  layer.bias = fields.boolean("bias", false);
  const Function function = read_function(fields);
  return [layer, function](GraphBuilder& graph, const Flow& input, const Place& place) {
    Convolution own = layer;
    if (!place.first) own.stride = 1;
    Flow flow = add_convolution(graph, input, own);
    if (!own.bias) flow = add_norm_at(graph, "norm", flow, place);
    return add_activation(graph, "activation", flow, function);
  };
}

LayerBuild read_pooling(Fields& fields, bool maximum) {
  Pooling layer{.name = "pooling", .maximum = maximum, .window = fields.integer("window", kWindow)};
  layer.stride = fields.integer("stride", kWindow, layer.window);
  layer.padding = fields.integer("padding", {.min = 0, .max = layer.window / 2},
                                 layer.stride < layer.window ? (layer.window - 1) / 2 : 0);
  return [layer](GraphBuilder& graph, const Flow& input, const Place& place) {
    Pooling own = layer;
    if (!place.first) own.stride = 1;
    return add_pooling(graph, input, own);
  };
}
LayerBuild read_max_pooling(Fields& fields) { return read_pooling(fields, true); }
LayerBuild read_mean_pooling(Fields& fields) { return read_pooling(fields, false); }

/// Ends a ResNet block: adds the block's `input` to `flow`, and applies a ReLU. If their shapes
/// differ, a convolution projects the input first.
Flow end_resnet_block(GraphBuilder& graph, const Flow& flow, Flow input, std::int64_t stride,
                      const Place& place) {
  const Convolution shortcut{.name = "shortcut", .channels = flow.features, .stride = stride};
  if (stride > 1 || input.features != flow.features)
    input = add_norm_at(graph, "shortcut.norm", add_convolution(graph, input, shortcut), place);
  return add_activation(graph, "relu", add_sum(graph, "sum", flow, input), Function::kRelu);
}

/// Reads a ResNet bottleneck block [He et al. 2015, Deep Residual Learning, figure 5 right]: a 1x1
/// convolution to `width` channels, a 3x3 convolution, and a 1x1 convolution to `channels`. The
/// stride applies to the 3x3 convolution, as in torchvision (ResNet v1.5). `groups` > 1 makes it a
/// ResNeXt block [Xie et al. 2016]. `squeeze` > 0 adds squeeze-and-excitation [Hu et al. 2017] with
/// an inner width of `squeeze` * `channels`.
LayerBuild read_bottleneck(Fields& fields) {
  const std::int64_t width = fields.integer("width", kChannels);
  const std::int64_t channels = fields.integer("channels", kChannels, 4 * width);
  const std::int64_t first_stride = fields.integer("stride", kWindow, 1);
  const std::int64_t groups = fields.integer("groups", kChannels, 1);
  const double squeeze = fields.number("squeeze", {.min = 0, .max = 1}, 0);
  return [=](GraphBuilder& graph, const Flow& input, const Place& place) {
    const std::int64_t stride = place.first ? first_stride : 1;
    Flow flow = input;
    const auto convolution = [&](const std::string& number, Convolution layer) {
      layer.name = "conv" + number;
      flow = add_norm_at(graph, "norm" + number, add_convolution(graph, flow, layer), place);
    };
    convolution("1", {.channels = width});
    flow = add_function(graph, "relu1", flow, Function::kRelu);
    convolution("2",
                {.channels = width, .height = 3, .width = 3, .stride = stride, .groups = groups});
    flow = add_function(graph, "relu2", flow, Function::kRelu);
    convolution("3", {.channels = channels});
    if (squeeze > 0)
      flow = add_squeeze_and_excite(
          graph, "excite", flow,
          std::max<std::int64_t>(
              1, static_cast<std::int64_t>(squeeze * static_cast<double>(channels))),
          Function::kRelu);
    return end_resnet_block(graph, flow, input, stride, place);
  };
}

/// Reads a ResNet basic block of two 3 x 3 convolutions [He et al. 2015, figure 5 left].
LayerBuild read_basic_block(Fields& fields) {
  const std::int64_t channels = fields.integer("channels", kChannels);
  const std::int64_t first_stride = fields.integer("stride", kWindow, 1);
  return [=](GraphBuilder& graph, const Flow& input, const Place& place) {
    const std::int64_t stride = place.first ? first_stride : 1;
    Convolution layer{
        .name = "conv1", .channels = channels, .height = 3, .width = 3, .stride = stride};
    Flow flow = add_norm_at(graph, "norm1", add_convolution(graph, input, layer), place);
    flow = add_function(graph, "relu1", flow, Function::kRelu);
    layer.name = "conv2";
    layer.stride = 1;
    flow = add_norm_at(graph, "norm2", add_convolution(graph, flow, layer), place);
    return end_resnet_block(graph, flow, input, stride, place);
  };
}

/// Reads an inverted bottleneck block [Tan and Le 2019, EfficientNet; Sandler et al. 2018,
/// MobileNetV2]: a 1 x 1 convolution to `expand` times the channels, a depthwise convolution,
/// squeeze-and-excitation, and a 1 x 1 convolution to `channels`.
LayerBuild read_inverted_bottleneck(Fields& fields) {
  const std::int64_t channels = fields.integer("channels", kChannels);
  const std::int64_t window = fields.integer("window", kWindow);
  const std::int64_t first_stride = fields.integer("stride", kWindow, 1);
  const std::int64_t expand = fields.integer("expand", {.min = 1, .max = 100}, 6);
  const double squeeze = fields.number("squeeze", {.min = 0, .max = 1}, 0);
  const bool wide = fields.boolean("squeezes_expanded", false);
  const Function function = read_function(fields);
  return [=](GraphBuilder& graph, const Flow& input, const Place& place) {
    const std::int64_t stride = place.first ? first_stride : 1;
    const std::int64_t width = expand * input.features;
    Flow flow = input;
    const auto convolution = [&](const std::string& name, Convolution layer) {
      layer.name = name;
      flow = add_norm_at(graph, name + ".norm", add_convolution(graph, flow, layer), place);
    };
    if (expand > 1) {
      convolution("expand", {.channels = width});
      flow = add_function(graph, "expand.activation", flow, function);
    }
    convolution(
        "depthwise",
        {.channels = width, .height = window, .width = window, .stride = stride, .groups = width});
    flow = add_function(graph, "depthwise.activation", flow, function);
    const double of = static_cast<double>(wide ? width : input.features);
    if (squeeze > 0)
      flow = add_squeeze_and_excite(
          graph, "excite", flow, std::max<std::int64_t>(1, static_cast<std::int64_t>(squeeze * of)),
          function);
    convolution("project", {.channels = channels});
    if (stride == 1 && channels == input.features) flow = add_sum(graph, "sum", flow, input);
    graph.begin_stretch("block");
    return flow;
  };
}

struct LayerRow {
  std::string_view name;
  LayerBuild (*read)(Fields& fields);
};
constexpr LayerRow kLayerRows[] = {
    {"convolution", read_convolution},   {"max_pooling", read_max_pooling},
    {"mean_pooling", read_mean_pooling}, {"bottleneck", read_bottleneck},
    {"basic_block", read_basic_block},   {"inverted_bottleneck", read_inverted_bottleneck},
};

struct Layers {
  LayerBuild build;
  std::int64_t count = 1;
};

Layers read_layers(const JsonValue& value, Problems& problems) {
  constexpr auto kNames = [] {
    std::array<std::string_view, std::size(kLayerRows)> names;
    std::ranges::transform(kLayerRows, names.begin(), &LayerRow::name);
    return names;
  }();
  Fields fields(value, problems);
  const LayerRow& row = kLayerRows[fields.choice("kind", kNames)];
  Layers layers{.build = row.read(fields)};
  layers.count = fields.integer("count", {.min = 1, .max = 10'000}, 1);
  fields.finish();
  return layers;
}

}  // namespace

PartBuild read_convolutions(Fields& fields, Problems& problems) {
  const std::optional<Flow> image = read_image(fields);
  constexpr std::array<std::string_view, 2> kNorms = {"batch", "frozen"};
  const bool frozen_norm = fields.choice("norm", kNorms, 0) == 1;
  std::vector<Layers> all;
  if (const auto list = fields.required_child("layers", "a list of layers [{\"kind\", ...}]")) {
    for (const JsonValue& layer : list->elements()) all.push_back(read_layers(layer, problems));
    if (all.empty()) fields.reject("layers", "must be a list of at least one layer");
  }
  return [image, frozen_norm, all](GraphBuilder& graph, const std::vector<Flow>& inputs) {
    Flow flow = only_input(graph, inputs, image);
    graph.notes().tensor_ranks = 1;
    for (const Layers& layers : all)
      for (std::int64_t i = 0; i < layers.count; ++i)
        flow = layers.build(graph, flow, {.first = i == 0, .frozen_norm = frozen_norm});
    return std::vector{flow};
  };
}

}  // namespace stepcast
