// A model that another one learns from: its words for each token take the place of the word that
// follows.
#pragma once

#include <cstdint>

#include "sim/base/json_fields.h"
#include "sim/base/quantity.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

struct Teacher {
  /// Runs forward alone, with the degrees of the student: weights in 16 bits (32 where
  /// training has no others), without gradients or an optimizer's state, whole on every replica.
  Model model;
  double temperature = 1;  ///< logits of both models are divided by it
  /// Its layers lie on the stages that hold none of the student's, instead of beside those. Its
  /// last hidden state travels on to the student's loss, where its logits are made.
  bool own_ranks = false;
  /// The squared error of the last hidden states counts so much in the loss. With 0 it has none.
  double hidden_weight = 0;
  /// It ran before training, and wrote so many of its likeliest words for each token to disk. With
  /// 0 it runs in every step.
  std::int64_t top_k = 0;

  bool runs() const { return top_k == 0; }
  /// A word on disk is its id in 32 bits and its log-probability in 16.
  Bytes stored_per_token() const { return Bytes(6 * top_k); }
};

/// Reads {"model": ..., "temperature": 2}. `model` is that of the file that the object names.
Teacher read_teacher(const JsonValue& value, Model model, Problems& problems);

/// Why the teacher can't teach this model under this plan; nothing without one.
std::vector<Problem> check_teacher(const Model& model, const Plan& plan, const Training& training);

}  // namespace stepcast
