// A classification head: a linear layer followed by the cross-entropy loss.
#include <algorithm>

#include "sim/model/layers/images.h"
#include "sim/model/layers/layers.h"
#include "sim/model/part_kinds/part_kinds.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {

/// Appends the cross-entropy loss for `count` predictions per sample. It reuses the language-model
/// loss, with `classes` as the vocabulary size and `count` as the sequence length.
void add_loss_of_classes(GraphBuilder& graph, TensorId logits, std::int64_t count,
                         std::int64_t classes) {
  Model words = graph.model();
  words.vocab_size = classes;
  LocalShape shape = graph.shape();
  shape.tp = 1;
  // `loss_scale` averages over tokens. Multiply it by the sequence length to average over samples
  // instead.
  shape.loss_scale *= static_cast<double>(shape.seq_len);
  shape.seq_len = count;
  shape.padded_vocab = classes;
  const GraphBuilder::Scope scope(graph, words, shape);
  add_loss(graph, logits, kNoTensor);
}

/// Selects the first token of each sample as its summary for classification. In an encoder, that
/// token has attended to all other tokens.
static Flow add_first_token(GraphBuilder& graph, const Flow& tokens) {
  const std::int64_t samples = graph.shape().batch;
  const Layout all = Layout::dense(samples, tokens.elements());
  const Layout first = Layout::columns_of(samples, tokens.elements(), 0, tokens.features);
  const Layout own = Layout::dense(samples, tokens.features);
  Flow flow = tokens;
  flow.height = flow.width = 1;
  flow.tensor = graph.activation("first_token", samples * tokens.features);
  graph.add({.name = "first_token",
             .inputs = {tokens.tensor},
             .outputs = {flow.tensor},
             .forward = {graph.streaming(KernelKind::kCopy, samples * tokens.features, 0,
                                         {value(tokens.tensor, first), value(flow.tensor, own)})},
             .backward = {
                 graph.streaming(KernelKind::kCopy, samples * tokens.elements(), 0,
                                 {absent(), gradient(tokens.tensor, all)}),
                 graph.streaming(KernelKind::kCopy, samples * tokens.features, 0,
                                 {gradient(flow.tensor, own), gradient(tokens.tensor, first)})}});
  return flow;
}

Flow add_summary(GraphBuilder& graph, const Flow& flow) {
  if (flow.positions() == 1) return flow;
  return flow.form == Flow::Form::kTokens ? add_first_token(graph, flow)
                                          : add_mean_of_planes(graph, "pooling", flow);
}

PartBuild read_classifier(Fields& fields, Problems&) {
  const std::int64_t classes = fields.integer("classes", {.min = 2, .max = 1'000'000'000});
  return [classes](GraphBuilder& graph, const std::vector<Flow>& inputs) -> std::vector<Flow> {
    const Flow input = only_input(graph, inputs);
    // All classifiers read the same labels, so record the smallest class count to keep the labels
    // valid for each of them.
    std::int64_t& fewest = graph.notes().classes;
    fewest = fewest == 0 ? classes : std::min(fewest, classes);
    keep_whole(graph);
    graph.begin_stretch("head", false);
    const Flow flow = add_summary(graph, input);
    const TensorId logits = graph.linear({.name = "classes",
                                          .input = flow.tensor,
                                          .rows = graph.shape().batch,
                                          .inputs = flow.features,
                                          .outputs = classes,
                                          .bias = true});
    add_loss_of_classes(graph, logits, 1, classes);
    return {};
  };
}

}  // namespace stepcast
