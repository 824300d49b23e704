// A U-Net [Ronneberger et al. 2015, figure 1], which classifies every pixel. The encoder shrinks
// the feature maps and adds channels. The decoder upsamples the maps, and concatenates them with
// the encoder's maps of the same size. As in nnU-Net [Isensee et al. 2018], convolutions are
// followed by norms, and each level downsamples with a strided first convolution instead of
// pooling.
#include <cmath>

#include "sim/compute/dims.h"
#include "sim/model/layers/images.h"
#include "sim/model/part_kinds/part_kinds.h"

namespace stepcast {
namespace {

struct UNet {
  std::optional<Flow> image;
  std::vector<std::int64_t> widths = {};  ///< channels per level, highest resolution first
  std::int64_t classes = 0;
};

/// Appends one U-Net level: two 3 x 3 convolutions, each followed by a norm and a ReLU. The point
/// before each ReLU is marked as a possible boundary of a pipeline stage, checkpointed region or
/// gradient bucket. Boundaries that a skip connection would cross are discarded later, so only
/// those at the highest resolution remain.
Flow add_level(GraphBuilder& graph, const std::string& name, Flow flow, std::int64_t width,
               std::int64_t stride) {
  for (const char* const number : {"1", "2"}) {
    flow = add_convolution(graph, flow,
                           {.name = name + ".conv" + number,
                            .channels = width,
                            .height = 3,
                            .width = 3,
                            .stride = number[0] == '1' ? stride : 1});
    flow = add_batch_norm(graph, name + ".norm" + number, flow);
    graph.begin_stretch("levels");
    flow = add_function(graph, name + ".relu" + number, flow, KernelArguments::Function::kRelu);
  }
  return flow;
}

/// Doubles the height and width with a transposed 2 x 2 convolution of stride 2. Its forward pass
/// is the input-gradient kernel of the ordinary convolution.
Flow add_enlarging(GraphBuilder& graph, const std::string& name, const Flow& input,
                   const Flow& like) {
  const std::int64_t batch = graph.shape().batch;
  Flow output = like;
  output.tensor = graph.activation(name, batch * output.elements());
  const KernelDims dims = to_dims({.images = batch,
                                   .in_channels = output.features,
                                   .height = output.height,
                                   .width = output.width,
                                   .out_channels = input.features,
                                   .window_height = 2,
                                   .window_width = 2,
                                   .stride = 2});
  const std::int64_t fan_in = 4 * output.features;
  const WeightId weight =
      graph.weight({.name = name + ".weight",
                    .shape = {.rows = input.features,
                              .columns = fan_in,
                              .deviation = std::sqrt(2 / static_cast<double>(input.features))}});
  const Layout small = Layout::dense(batch, input.elements()),
               large = Layout::dense(batch, output.elements());
  Operator op{.name = name,
              .inputs = {input.tensor},
              .outputs = {output.tensor},
              .saved = {input.tensor},
              .weights = {weight}};
  op.forward = {
      kernel_call(graph, KernelKind::kConvolutionDgrad, dims,
                  {graph.held(weight), value(input.tensor, small), value(output.tensor, large)})};
  op.backward = {kernel_call(
      graph, KernelKind::kConvolutionForward, dims,
      {gradient(output.tensor, large), graph.held(weight), gradient(input.tensor, small)})};
  op.wgrad = {kernel_call(graph, KernelKind::kConvolutionWgrad, dims,
                          {gradient(output.tensor, large), value(input.tensor, small),
                           graph.gradient_of_weight(weight)})};
  graph.add(std::move(op));
  return output;
}

/// Concatenates two feature maps along the channel dimension.
Flow add_joined(GraphBuilder& graph, const std::string& name, const Flow& first,
                const Flow& second) {
  const std::int64_t batch = graph.shape().batch;
  Flow output = first;
  output.features += second.features;
  output.tensor = graph.activation(name, batch * output.elements());
  Operator op{.name = name, .inputs = {first.tensor, second.tensor}, .outputs = {output.tensor}};
  std::int64_t begin = 0;
  for (const Flow& part : {first, second}) {
    const Layout own = Layout::dense(batch, part.elements()),
                 place = Layout::columns_of(batch, output.elements(), begin, part.elements());
    op.forward.push_back(graph.streaming(KernelKind::kCopy, own.elements(), 0,
                                         {value(part.tensor, own), value(output.tensor, place)}));
    op.backward.push_back(
        graph.streaming(KernelKind::kCopy, own.elements(), 0,
                        {gradient(output.tensor, place), gradient(part.tensor, own)}));
    begin += part.elements();
  }
  graph.add(std::move(op));
  return output;
}

/// Transposes the logits from (batch, classes, pixels) to (batch, pixels, classes), because the
/// loss expects one row per pixel.
TensorId add_rows_of_pixels(GraphBuilder& graph, const Flow& planes) {
  const std::int64_t batch = graph.shape().batch, elements = batch * planes.elements();
  const Layout from{.rows = planes.positions(),
                    .columns = planes.features,
                    .row_stride = planes.positions(),
                    .outer = {.count = batch, .stride = planes.elements()},
                    .transposed = true};
  const Layout to{.rows = planes.positions(),
                  .columns = planes.features,
                  .row_stride = planes.features,
                  .outer = {.count = batch, .stride = planes.elements()}};
  return add_pieces(graph, "classes.rows", elements,
                    {{.from = planes.tensor, .at = from, .to = to}});
}

void build(GraphBuilder& graph, const UNet& net, const std::vector<Flow>& inputs) {
  Flow flow = only_input(graph, inputs, net.image);
  graph.notes().tensor_ranks = 1;
  std::vector<Flow> levels;
  for (std::size_t i = 0; i < net.widths.size(); ++i) {
    flow = add_level(graph, "down" + std::to_string(i), flow, net.widths[i], i > 0 ? 2 : 1);
    levels.push_back(flow);
  }
  for (std::size_t i = levels.size() - 1; i-- > 0;) {
    if (levels[i].height != 2 * flow.height || levels[i].width != 2 * flow.width)
      throw Error(ErrorKind::kInput,
                  "halves the height and width of its feature maps " +
                      std::to_string(levels.size() - 1) +
                      " times, but they are not even each time; change image or widths");
    const std::string number = std::to_string(i);
    const Flow larger = add_enlarging(graph, "enlarged" + number, flow, levels[i]);
    flow = add_level(graph, "up" + number, add_joined(graph, "joined" + number, larger, levels[i]),
                     net.widths[i], 1);
  }
  graph.begin_stretch("head", false);
  const Flow planes =
      add_convolution(graph, flow, {.name = "classes", .channels = net.classes, .bias = true});
  add_loss_of_classes(graph, add_rows_of_pixels(graph, planes), planes.positions(), net.classes);
  graph.notes().timing_only = "synthetic images have no per-pixel labels";
}

}  // namespace

PartBuild read_u_net(Fields& fields, Problems&) {
  UNet net{.image = read_image(fields)};
  constexpr std::int64_t kMost = 1'000'000;
  if (const auto list = fields.required_child("widths", "channels of each level [32, 64, ...]")) {
    if (const auto sizes = positive_sizes(*list, kMost)) net.widths = *sizes;
    if (net.widths.empty())
      fields.reject("widths", "must be a list of channels, each from 1 to " +
                                  std::to_string(kMost) + ", the largest feature maps first");
  }
  net.classes = fields.integer("classes", {.min = 2, .max = kMost});
  return [net](GraphBuilder& graph, const std::vector<Flow>& inputs) -> std::vector<Flow> {
    build(graph, net, inputs);
    return {};
  };
}

}  // namespace stepcast
