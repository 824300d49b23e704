// The loss of direct preference optimization [Rafailov et al. 2023, equation 7]. It needs the
// log-probability of each sequence, which is a sum of cross entropies, and its gradient is that of
// the cross entropy with a weight for each sequence.
#pragma once

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

class PreferenceLoss {
 public:
  /// Adds the tensors of the DPO loss to the cross-entropy operator `op`, which processes `tokens`
  /// tokens at a time: one or more complete (chosen, rejected) pairs. `graph` and `op` must outlive
  /// this object.
  PreferenceLoss(GraphBuilder& graph, Operator& op, std::int64_t tokens);

  /// Inserts DPO's loss before the operator's last backward kernel, and changes that kernel to
  /// compute DPO's gradient. It must be the cross-entropy of the tokens that start at index
  /// `first`.
  void replace_cross_entropy(std::int64_t first);

 private:
  TensorId take_from_reference(GraphBuilder& graph, const char* name);

  const LocalShape& shape_;
  Operator& op_;
  std::int64_t sequences_;
  /// The reference model's outputs; kNoTensor if its log-probabilities are precomputed.
  TensorId reference_sums_, reference_targets_;
  TensorId weights_;
};

}  // namespace stepcast
