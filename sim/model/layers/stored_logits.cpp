#include "sim/model/layers/stored_logits.h"

#include <algorithm>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

// The gradient of the logits is the student's probabilities less the teacher's. So the loss is a
// cross entropy whose backward pass first takes the stored words off. Each rank gets all of these
// words, in 32 bits, and finds its share of them among its columns.
OperatorGraph head_that_learns_stored_logits(const Model& model, const LocalShape& shape,
                                             std::int64_t top_k) {
  OperatorGraph head = head_graph(model, shape);
  Operator& loss = head.operators.back();
  const TensorId probabilities = loss.outputs.front();
  const std::int64_t elements = head.tensors[probabilities].elements;
  const std::int64_t stored = shape.tokens() * top_k;
  const std::int64_t own = std::max<std::int64_t>(stored / shape.tp, 1);
  const auto labels_up_to = [&](std::int64_t end) {
    return OperandRef{.source = OperandRef::Source::kLabels,
                      .layout = Layout::dense(1, own, end - own)};
  };
  loss.backward.insert(
      loss.backward.begin(),
      {.kernel = {.kind = KernelKind::kAddSparse, .dtype = Dtype::kFp32, .dims = {elements, own}},
       .operands = {labels_up_to(stored), labels_up_to(2 * stored),
                    value(probabilities, Layout::dense(1, elements))}});
  return head;
}

}  // namespace stepcast
