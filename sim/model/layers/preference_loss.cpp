#include "sim/model/layers/preference_loss.h"

namespace stepcast {

PreferenceLoss::PreferenceLoss(GraphBuilder& graph, Operator& op, std::int64_t tokens)
    : shape_(graph.shape()),
      op_(op),
      sequences_(tokens / shape_.seq_len),
      reference_sums_(take_from_reference(graph, "reference.sums")),
      reference_targets_(take_from_reference(graph, "reference.targets")),
      weights_(
          op.inner.emplace_back(graph.tensor("head.loss.token_weights", tokens, Dtype::kFp32))) {}

TensorId PreferenceLoss::take_from_reference(GraphBuilder& graph, const char* name) {
  if (!shape_.preference.runs_reference) return kNoTensor;
  const TensorId tensor = graph.take_over(graph.tensor(name, shape_.tokens(), Dtype::kFp32));
  op_.constants.push_back(tensor);
  op_.saved.push_back(tensor);
  return tensor;
}

void PreferenceLoss::replace_cross_entropy(std::int64_t first) {
  const Layout rows = Layout::dense(sequences_, shape_.seq_len);
  const auto of_reference = [&](TensorId tensor) {
    if (tensor == kNoTensor) return absent();
    return value(tensor, Layout::dense(sequences_, shape_.seq_len, first));
  };
  KernelCall& cross_entropy = op_.backward.back();
  OperandRef &sums = cross_entropy.operands[1], &targets = cross_entropy.operands[2];
  KernelCall loss{.kernel = {.kind = KernelKind::kPreferenceLoss,
                             .dtype = Dtype::kFp32,
                             .dims = {sequences_, shape_.seq_len}},
                  .operands = {value(sums.id, rows), value(targets.id, rows),
                               of_reference(reference_sums_), of_reference(reference_targets_),
                               value(weights_, rows), cross_entropy.operands.back()},
                  .arguments = {.scale = shape_.loss_scale, .other_scale = shape_.preference.beta}};
  // The cross-entropy kernel now computes only the gradient: it reads DPO's per-token weights in
  // place of its `targets` operand, and writes no loss.
  targets.id = weights_;
  cross_entropy.operands.back() = absent();
  cross_entropy.arguments.scale = 1;
  op_.backward.insert(op_.backward.end() - 1, std::move(loss));
}

}  // namespace stepcast
