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
  /// The teacher model. It runs only the forward pass, with the student's parallel sizes. Its
  /// weights are in 16 bits (32 in fp32 training) and are not sharded over replicas. It has no
  /// gradients or optimizer state.
  Model model;
  double temperature = 1;  ///< softmax temperature, which divides both models' logits
  /// Whether the teacher runs on dedicated pipeline stages, which hold no student layers. The
  /// teacher's last hidden state is then sent to the stage with the student's loss, and the
  /// teacher's logits are computed there.
  bool own_ranks = false;
  /// The loss weight of the squared error between the teacher's and the student's last hidden
  /// states; 0 disables that term.
  double hidden_weight = 0;
  /// Offline distillation: the number of top logits per token that are stored on disk. With 0, the
  /// teacher runs in every step.
  std::int64_t top_k = 0;

  bool runs() const { return top_k == 0; }
  /// Returns the disk space per token for offline distillation. Each of the `top_k` entries is a
  /// 32-bit token ID and a 16-bit log-probability.
  Bytes stored_per_token() const { return Bytes(6 * top_k); }
};

/// Parses a scenario's distillation settings, such as {"model": ..., "temperature": 2}. `model` is
/// the teacher model that the "model" key refers to, already loaded.
Teacher read_teacher(const JsonValue& value, Model model, Problems& problems);

/// Returns every reason why the distillation teacher cannot be used with this model and plan; none
/// if there is no teacher.
std::vector<Problem> check_teacher(const Model& model, const Plan& plan, const Training& training);

}  // namespace stepcast
