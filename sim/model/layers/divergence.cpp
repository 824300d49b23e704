// The distillation losses: the KL divergence between the teacher's and the student's next-token
// distributions [Hinton et al. 2015, Distilling the Knowledge in a Neural Network], and the
// distance between their final hidden states.
#include <cmath>
#include <utility>

#include "sim/model/layers/layers.h"

namespace stepcast {

/// Appends the KL divergence loss. For each token, it sums three terms over the vocabulary: the
/// exponentials of the student's logits, the exponentials of the teacher's logits, and the logit
/// differences weighted by the teacher's exponentials. With a sharded vocabulary, each model's row
/// maxima are all-reduced first, and the three sums are all-reduced together afterwards. Both
/// models' logits are saved in 16 bits for the backward pass.
void add_divergence(GraphBuilder& graph, const Logits& logits) {
  const LocalShape& shape = graph.shape();
  const std::int64_t tokens = shape.tokens(), columns = shape.padded_vocab / shape.tp;
  const TensorId taught = graph.take_over(graph.activation("teacher.logits", tokens * columns));
  const TensorId taught_maximum =
      graph.take_over(graph.tensor("teacher.row_maximum", tokens, Dtype::kFp32));
  const TensorId sums = graph.tensor("head.divergence.sums", 3 * tokens, Dtype::kFp32);
  Operator op{.name = "head.divergence",
              .inputs = {logits.all},
              .constants = {logits.row_maximum, taught, taught_maximum},
              .outputs = {sums},
              .saved = {logits.all, logits.row_maximum, taught, taught_maximum, sums}};
  if (graph.model().mlm_head) op.weights = {add_vocabulary_bias(graph, columns)};
  const bool split = shape.tp > 1;
  if (split) {
    using enum SlotExchange::When;
    op.exchanges = {all_reduce_in_place(kBeforeForward, {logits.row_maximum}, ReduceOp::kMax),
                    all_reduce_in_place(kBeforeForward, {taught_maximum}, ReduceOp::kMax),
                    all_reduce_in_place(kAfterForward, {sums})};
  }
  const Layout all = Layout::dense(tokens, columns), row = Layout::dense(1, tokens);
  const Layout three = Layout::dense(3, tokens);
  const KernelArguments arguments{.scale = shape.loss_scale,
                                  .other_scale = 1 / shape.distillation.temperature,
                                  .words = graph.model().vocab_size};
  const OperandRef loss{.source = OperandRef::Source::kLoss, .layout = Layout::dense(1, 1)};
  op.forward = {
      graph.streaming(KernelKind::kDivergenceForward, tokens, columns,
                      {value(logits.all, all), value(taught, all), value(logits.row_maximum, row),
                       value(taught_maximum, row), value(sums, three)},
                      arguments)};
  op.backward = {graph.streaming(
      KernelKind::kDivergenceBackward, tokens, columns,
      {value(logits.all, all), value(taught, all), value(logits.row_maximum, row),
       value(taught_maximum, row), value(sums, three), gradient(logits.all, all), loss},
      arguments)};
  op.forward.front().needs_index = op.backward.front().needs_index = split;
  graph.add(std::move(op));
}

/// Appends the mean squared error between the student's projected hidden states and the teacher's.
/// Each difference is multiplied by the square root of its weight in the loss, so that a plain sum
/// of squares gives the loss. With sequence parallelism, the ranks all-reduce that sum.
void add_error_of_states(GraphBuilder& graph, TensorId input) {
  using enum KernelKind;
  const LocalShape& shape = graph.shape();
  const std::int64_t width = shape.distillation.teacher_width, count = shape.local_tokens() * width;
  const TensorId states = graph.linear({.name = "head.states",
                                        .input = input,
                                        .rows = shape.local_tokens(),
                                        .inputs = graph.model().hidden_size,
                                        .outputs = width,
                                        .full_precision = true});
  const double root =
      std::sqrt(shape.distillation.hidden_weight * shape.loss_scale / static_cast<double>(width));
  const Layout all = Layout::dense(1, count), one = Layout::dense(1, 1);
  const TensorId taught = graph.take_over(graph.activation("teacher.states", count));
  const TensorId errors = graph.activation("head.states.errors", count);
  const TensorId sum = graph.tensor("head.states.sum", 1, Dtype::kFp32);
  const OperandRef error = value(errors, all);
  const OperandRef loss{.source = OperandRef::Source::kLoss, .layout = one};
  Operator op{.name = "head.states.error",
              .inputs = {states},
              .constants = {taught},
              .outputs = {errors, sum},
              .saved = {errors, sum}};
  op.forward = {graph.streaming(kBlend, count, 0, {value(states, all), value(taught, all), error},
                                {.scale = root, .other_scale = -root}),
                graph.streaming(kGradNorm, count, 0, {value(sum, one), error})};
  op.backward = {{.kernel = {.kind = kAddGradient, .dtype = Dtype::kFp32, .dims = {1}},
                  .operands = {value(sum, one), loss}},
                 graph.streaming(kBlend, count, 0, {error, error, gradient(states, all)},
                                 {.scale = root, .other_scale = root})};
  if (shape.splits_sequence())
    op.exchanges = {all_reduce_in_place(SlotExchange::When::kAfterForward, {sum})};
  graph.add(std::move(op));
}

}  // namespace stepcast
