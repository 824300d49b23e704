// Training options for weights: freezing, fake quantization and 2:4 sparsity.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Quantization-aware training (QAT): linear layers read weights and inputs that were quantized and
/// dequantized, so that the model adapts to its inference precision. It gives no speedup.
struct FakeQuantization {
  std::int64_t weight_bits = 0;  ///< bits per quantized weight; 0: not quantized
  std::int64_t group = 32;       ///< consecutive weights that share a scale
  /// Bits per quantized activation, with one scale per token and rank; 0: not quantized.
  std::int64_t activation_bits = 0;

  bool is_used() const { return weight_bits > 0 || activation_bits > 0; }
};

struct WeightOptions {
  /// Freezes the word and position embeddings, and a tied output matrix.
  bool frozen_embedding = false;
  std::int64_t frozen_layers = 0;  ///< the number of frozen layers at the start of the model
  FakeQuantization rounding = {};
  /// 2:4 sparsity: two of every four weights of a layer's GEMMs are pruned in each forward pass.
  bool sparse = false;
};

/// Returns whether the model or the training settings freeze any weights. This is cheaper than
/// frozen_parts(), because it builds no operator graph.
bool has_frozen_weights(const Model& model, const Training& training);

/// Returns one flag each for the embedding, every layer and the head, in forward order. A flag is
/// true if the model or the training settings freeze that module's weights.
std::vector<bool> frozen_parts(const Model& model, const Training& training);

/// Returns every reason why the training's freezing, fake quantization or 2:4 sparsity cannot be
/// used with the model and the plan.
std::vector<Problem> check_weight_options(const Model& model, const Plan& plan,
                                          const Training& training);

}  // namespace stepcast
