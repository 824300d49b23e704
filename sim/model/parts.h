// A model as a list of parts: what lowering cuts into stages, and what parameters and FLOPs are
// read off. A new kind of layer is a graph (layers/) and a row of parts_of().
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "sim/model/operators.h"

namespace stepcast {

/// What one rank computes of a part.
using PartGraph = std::function<OperatorGraph(const LocalShape&)>;

struct ModelParts {
  /// Layers of one kind in a row, or what stands before or behind all layers.
  struct Run {
    std::uint32_t kind = 0;
    std::int64_t count = 1;
  };

  std::vector<PartGraph> kinds;
  /// In the order of the forward pass. The first one begins with token ids and the last one ends in
  /// the loss; those between take and give (local_tokens, H), and are the layers.
  std::vector<Run> runs;

  /// The kind of every part, one by one.
  std::vector<std::uint32_t> in_order() const;
};

/// Whether the last part reads the word embedding as well.
inline bool ends_share_words(const Model& model) {
  return model.tied_embeddings || model.more_predictions > 0;
}

/// Embedding, layers of each kind, head. Keeps a reference to `model`.
ModelParts parts_of(const Model& model);

/// Of those that one token passes through: of experts, as many as it has. All else counts.
std::int64_t active_parameters(const Model& model);

/// The model as layers of that kind have it.
Model as_layer(const Model& model, const LayerKind& kind);
/// The kinds of layers that the model has; one where all are alike.
std::vector<LayerKind> layer_kinds(const Model& model);
/// Transformer layers that are alike, in a transformer or in any part of a composed model.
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

/// The model with so many layers, all of that kind.
Model with_layers(const Model& model, const LayerKind& kind, std::int64_t count);

}  // namespace stepcast
