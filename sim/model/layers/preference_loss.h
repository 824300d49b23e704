// The loss of direct preference optimization (DPO) [Rafailov et al. 2023, equation 7]. It reuses
// the cross-entropy kernels: a sequence's log-probability is the negated sum of its tokens' cross
// entropies, and the DPO gradient is the cross-entropy gradient scaled by one weight per sequence.
#pragma once

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

class PreferenceLoss {
 public:
  /// Adds the tensors of the DPO loss to the cross-entropy operator `op`, which processes `tokens`
  /// tokens at a time: one or more complete (chosen, rejected) pairs. `graph` and `op` must outlive
  /// this object.
  PreferenceLoss(GraphBuilder& graph, Operator& op, std::int64_t tokens);

  /// Inserts the DPO loss kernel before the operator's last backward kernel, and changes the latter
  /// to compute the DPO gradient. That last kernel must be the cross-entropy backward kernel for
  /// the tokens that start at index `first`.
  void replace_cross_entropy(std::int64_t first);

 private:
  TensorId take_from_reference(GraphBuilder& graph, const char* name);

  const LocalShape& shape_;
  Operator& op_;
  std::int64_t sequences_;
  /// The per-token softmax sums and target logits of the reference model. Both are kNoTensor if its
  /// log-probabilities are precomputed.
  TensorId reference_sums_, reference_targets_;
  TensorId weights_;
};

}  // namespace stepcast
