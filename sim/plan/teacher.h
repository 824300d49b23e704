// Knowledge distillation: the teacher's next-token distribution replaces the next token as the
// student's target.
#pragma once

#include <cstdint>

#include "sim/base/json_fields.h"
#include "sim/base/quantity.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

struct Teacher {
  /// Runs only the forward pass, with the student's parallel degrees. Its weights are in 16 bits
  /// (32 in fp32 training) and are not sharded over replicas. It has no gradients or optimizer
  /// state.
  Model model;
  double temperature = 1;  ///< logits of both models are divided by it
  /// The teacher's layers are on the stages that have no student layers, instead of sharing stages.
  /// Its last hidden state is sent to the student's loss, where its logits are computed.
  bool own_ranks = false;
  /// Weight in the loss of the squared error between the last hidden states; 0 disables it.
  double hidden_weight = 0;
  /// Offline distillation: the number of top logits per token that are stored on disk. With 0, the
  /// teacher runs in every step.
  std::int64_t top_k = 0;

  bool runs() const { return top_k == 0; }
  /// An entry on disk is a 32-bit token ID and a 16-bit log-probability.
  Bytes stored_per_token() const { return Bytes(6 * top_k); }
};

/// Reads {"model": ..., "temperature": 2}. `model` is the model that the object refers to.
Teacher read_teacher(const JsonValue& value, Model model, Problems& problems);

/// Returns every reason why the teacher cannot be used with this model and plan, if there is one.
std::vector<Problem> check_teacher(const Model& model, const Plan& plan, const Training& training);

}  // namespace stepcast
