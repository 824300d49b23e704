#include "sim/model/layers/hidden_states.h"

#include <cmath>
#include <utility>

#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

/// Errors are scaled by the root of a number's share of the loss, so that their squares add up to
/// it. Ranks that share out the tokens add up their sums.
void add_error_of_states(GraphBuilder& graph, TensorId states, double weight) {
  using enum KernelKind;
  const LocalShape& shape = graph.shape();
  const std::int64_t width = shape.teacher->hidden_size, count = shape.local_tokens() * width;
  const double root = std::sqrt(weight * shape.loss_scale / static_cast<double>(width));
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
    op.exchanges = {{.when = SlotExchange::When::kAfterForward,
                     .kind = CollectiveKind::kAllReduce,
                     .from = {sum},
                     .to = {sum}}};
  graph.add(std::move(op));
}

}  // namespace

OperatorGraph head_that_learns_states(const Model& model, const LocalShape& shape, double weight) {
  GraphBuilder graph("head", model, shape);
  const TensorId input = graph.begin_with_input();
  // It comes first, so that its gradient is added to one that ranks have summed up already.
  const TensorId widened = graph.linear({.name = "head.states",
                                         .input = input,
                                         .rows = shape.local_tokens(),
                                         .inputs = model.hidden_size,
                                         .outputs = shape.teacher->hidden_size,
                                         .full_precision = true});
  add_error_of_states(graph, widened, weight);
  add_lm_head(graph, input);
  return std::move(graph).finish(kNoTensor);
}

OperatorGraph head_that_teaches_states(const Model& model, const LocalShape& shape) {
  OperatorGraph head = teaching_head_graph(model, shape);
  head.left.insert(head.left.begin(), head.input);
  return head;
}

}  // namespace stepcast
