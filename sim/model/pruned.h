// Structured pruning: removes layers, heads and width from a model. The result is an ordinary dense
// model.
#pragma once

#include <cstdint>

#include "sim/model/model.h"

namespace stepcast {

/// A model's sizes after structured pruning; 0 keeps the original size.
struct Remaining {
  std::int64_t layers = 0, heads = 0, kv_heads = 0, hidden_size = 0, ffn_hidden_size = 0;
};

/// Returns `model` pruned to the sizes in `left`, with a name such as "4.54B of Llama 3 8B". The
/// head size is unchanged. Throws Error(kUsage) if a size exceeds the original, if the KV heads do
/// not divide the query heads, or if nothing is pruned. Throws Error(kUnsupported) for composed
/// models, and for models with non-uniform layers, experts or latent attention.
Model pruned(const Model& model, const Remaining& left);

}  // namespace stepcast
