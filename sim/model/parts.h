// A model as a list of parts. Lowering assigns them to pipeline stages, and parameters and FLOPs
// are counted from them. A new kind of layer needs a graph (layers/) and a row in parts_of().
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "sim/model/operators.h"

namespace stepcast {

/// Builds the graph that one rank computes for a part.
using PartGraph = std::function<OperatorGraph(const LocalShape&)>;

struct ModelParts {
  /// Consecutive layers of one kind, or the part before or after all layers.
  struct Run {
    std::uint32_t kind = 0;
    std::int64_t count = 1;
  };

  std::vector<PartGraph> kinds;
  /// In forward order. The first run reads token IDs and the last ends in the loss. Those in
  /// between are the layers, with input and output (local_tokens, H).
  std::vector<Run> runs;

  /// Returns the kind of every part, in forward order.
  std::vector<std::uint32_t> in_order() const;
};

/// Returns whether the last part also reads the word embedding.
inline bool ends_share_words(const Model& model) {
  return model.tied_embeddings || model.more_predictions > 0;
}

/// Returns the embedding, the layers of each kind and the head. Keeps a reference to `model`.
ModelParts parts_of(const Model& model);

/// Returns the number of parameters that are active per token: all except the experts that the
/// token is not routed to.
std::int64_t active_parameters(const Model& model);

/// Returns the model with the settings of that kind of layer.
Model as_layer(const Model& model, const LayerKind& kind);
/// Returns the model's kinds of layers; a single one if all layers are identical.
std::vector<LayerKind> layer_kinds(const Model& model);
/// A set of identical transformer layers, in a transformer or in any part of a composed model.
struct LayerType {
  Model model;  ///< as_layer()
  LayerKind kind;
  /// A sample has this many tokens, times the training's seq_len.
  std::int64_t tokens = 1;
  bool scales_products = true;  ///< Its GEMMs can run in 8 or 4 bits.
  bool splits_context = true;   ///< Context-parallel ranks shard its tokens.
};
/// Returns what the rules about heads, widths and attention apply to.
std::vector<LayerType> layer_types(const Model& model);

/// The head of a model that ends in the logits of its own vocabulary, and in no other loss.
struct LanguageHead {
  std::int64_t tokens = 1;  ///< as LayerType::tokens
  std::int64_t width = 0;
};
std::optional<LanguageHead> head_of(const Model& model);

/// Returns the model with `count` layers, all of that kind.
Model with_layers(const Model& model, const LayerKind& kind, std::int64_t count);

}  // namespace stepcast
