// A classification head: a linear layer followed by the cross-entropy loss.
#include <algorithm>

#include "sim/model/layers/images.h"
#include "sim/model/layers/layers.h"
#include "sim/model/part_kinds/part_kinds.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {

/// Reuses the language-model loss, with the classes as the vocabulary and `count` as the sequence
/// length.
void add_loss_of_classes(GraphBuilder& graph, TensorId logits, std::int64_t count,
                         std::int64_t classes) {
  Model words = graph.model();
  words.vocab_size = classes;
  LocalShape shape = graph.shape();
  shape.tp = 1;
  // The loss is averaged per sample, not per token.
  shape.loss_scale *= static_cast<double>(shape.seq_len);
  shape.seq_len = count;
  shape.padded_vocab = classes;
  const GraphBuilder::Scope scope(graph, words, shape);
  add_loss(graph, logits, kNoTensor);
}

/// Selects the first token of each sample, which in an encoder has attended to all others.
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
    std::int64_t& fewest = graph.notes().classes;  // all classifiers share the same labels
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
