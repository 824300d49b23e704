// What a training does with weights besides moving all of them: it leaves some as they are, or
// rounds what products read.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Linear layers read weights and inputs that were rounded to few bits and back, so that a model
/// gets used to what it will be served with. Nothing gets faster by it.
struct FakeQuantization {
  std::int64_t weight_bits = 0;      ///< 0: as they are
  std::int64_t group = 32;           ///< weights in a row that share a scale
  std::int64_t activation_bits = 0;  ///< each token has a scale, on each rank; 0: as they are

  bool is_used() const { return weight_bits > 0 || activation_bits > 0; }
};

struct SmallerWeights {
  bool frozen_embedding = false;   ///< words and positions; the output matrix too, where it is tied
  std::int64_t frozen_layers = 0;  ///< the first so many
  FakeQuantization rounding = {};
  /// Of each four weights of a layer's products two are left out, anew in every forward pass:
  /// "2:4".
  bool sparse = false;
};

/// Returns whether any part is frozen. Unlike frozen_parts(), it builds no graph.
bool has_frozen_weights(const Model& model, const Training& training);

/// By part of the model, in the order of the forward pass: whether its weights stay as they are,
/// since the model or the training says so.
std::vector<bool> frozen_parts(const Model& model, const Training& training);

/// Why they can't be trained so; nothing where all weights are.
std::vector<Problem> check_smaller_weights(const Model& model, const Plan& plan,
                                           const Training& training);

}  // namespace stepcast
