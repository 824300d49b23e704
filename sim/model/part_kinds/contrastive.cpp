// CLIP's contrastive loss [Radford et al. 2021, figure 3]. Two encoders embed the two halves of
// each pair, such as an image and its caption. Each embedding must identify its counterpart among
// the samples of all data-parallel replicas. A replica computes the rows of the similarity matrix
// for its own samples, both image-to-text and text-to-image.
#include <array>

#include "sim/model/part_kinds/text.h"

namespace stepcast {
namespace {

/// Appends an operator that scales every row of x (samples, width) to the same L2 norm. With
/// `learns_scale`, the rows are also multiplied by CLIP's trained logit scale.
TensorId add_unit_rows(GraphBuilder& graph, const std::string& name, TensorId x, std::int64_t width,
                       bool learns_scale) {
  const std::int64_t rows = graph.shape().batch;
  const Layout all = Layout::dense(rows, width);
  const TensorId y = graph.activation(name, rows * width);
  Operator op{.name = name, .inputs = {x}, .outputs = {y}, .saved = {x}};
  OperandRef scale = absent(), scale_gradient = absent();
  if (learns_scale) {
    op.weights = {graph.local_vector("logit_scale", 1, Initial::kOnes)};
    scale = graph.held(op.weights.front());
    scale_gradient = graph.gradient_of_weight(op.weights.front());
  }
  op.forward = {graph.streaming(KernelKind::kRmsNormForward, rows, width,
                                {value(x, all), scale, absent(), value(y, all)})};
  op.backward = {graph.streaming(
      KernelKind::kRmsNormBackward, rows, width,
      {value(x, all), scale, gradient(y, all), gradient(x, all), scale_gradient, absent()})};
  graph.add(std::move(op));
  return y;
}

/// All-gathers the embeddings of all replicas. Their gradients are sent back to the replicas that
/// computed them.
TensorId add_rows_of_replicas(GraphBuilder& graph, const std::string& name, TensorId own,
                              std::int64_t width) {
  const LocalShape& shape = graph.shape();
  if (shape.replicas == 1) return own;
  using enum SlotExchange::When;
  const TensorId all = graph.activation(name, shape.replicas * shape.batch * width);
  graph.add({.name = name,
             .inputs = {own},
             .outputs = {all},
             .exchanges = {{.when = kAfterForward,
                            .kind = CollectiveKind::kAllGather,
                            .from = {own},
                            .to = {all},
                            .over = "pairs"},
                           {.when = kAfterBackward,
                            .kind = CollectiveKind::kReduceScatter,
                            .from = {all, true},
                            .to = {own, true},
                            .over = "pairs"}}});
  return all;
}

/// Appends one direction of the contrastive loss, such as image-to-text. The logits are the dot
/// products of this replica's embeddings, `own`, with the other encoder's embeddings from all
/// replicas, `others`.
void add_search_for_partners(GraphBuilder& graph, const std::string& name, TensorId own,
                             TensorId others, std::int64_t width) {
  using enum KernelKind;
  const std::int64_t rows = graph.shape().batch, pairs = rows * graph.shape().replicas;
  const Layout x = Layout::dense(rows, width), w = Layout::dense(pairs, width),
               y = Layout::dense(rows, pairs);
  const TensorId logits = graph.activation(name, rows * pairs);
  Operator op{.name = name, .inputs = {own, others}, .outputs = {logits}, .saved = {own, others}};
  op.forward = {
      kernel_call(graph, kGemmForward, {rows, pairs, width, 1},
                  {value(own, x), value(others, w), absent(), value(logits, y), absent()})};
  op.backward = {kernel_call(graph, kGemmDgrad, {rows, width, pairs, 1},
                             {gradient(logits, y), value(others, w), gradient(own, x)}),
                 kernel_call(graph, kGemmWgrad, {width, pairs, rows, 1},
                             {value(own, x), gradient(logits, y), gradient(others, w), absent()})};
  graph.add(std::move(op));
  add_loss_of_classes(graph, logits, 1, pairs);
}

}  // namespace

PartBuild read_contrastive(Fields& fields, Problems&) {
  const std::int64_t width = fields.integer("width", {.min = 1, .max = 10'000'000});
  return [width](GraphBuilder& graph, const std::vector<Flow>& inputs) -> std::vector<Flow> {
    if (inputs.size() != 2)
      throw Error(ErrorKind::kInput,
                  "needs exactly two inputs (the towers to compare), but \"from\" gives " +
                      std::to_string(inputs.size()) + "; write [\"vision\", \"text\"]");
    graph.notes().timing_only = "synthetic data has no paired samples";
    graph.notes().compares_replicas = true;
    keep_whole(graph);
    graph.begin_stretch("head", false);
    const std::array<std::string, 2> names = {"first", "second"};
    std::array<TensorId, 2> own{}, all{};
    for (std::size_t i = 0; i < 2; ++i) {
      const TensorId projected =
          add_linear_on_summary(graph, names[i] + ".projection", inputs[i], width, false);
      own[i] = add_unit_rows(graph, names[i] + ".unit", projected, width, i == 0);
      all[i] = add_rows_of_replicas(graph, names[i] + ".gathered", own[i], width);
    }
    for (std::size_t i = 0; i < 2; ++i)
      add_search_for_partners(graph, names[i] + ".similarities", own[i], all[1 - i], width);
    return {};
  };
}

}  // namespace stepcast
