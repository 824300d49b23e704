// Presents any model as a list of subgraphs: an embedding, the layers and a head. These subgraphs
// are assigned to pipeline stages, and are used to count parameters and FLOPs. To add a kind of
// layer, write its graph builder in layers/ and add it to parts_of().
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "sim/model/operators.h"

namespace stepcast {

/// A function that builds one rank's operator graph for the embedding, a layer or the head.
using PartGraph = std::function<OperatorGraph(const LocalShape&)>;

struct ModelParts {
  /// A sequence of `count` identical layers, or the embedding or the head. `kind` is an index into
  /// `kinds`, the list of the model's distinct operator graphs.
  struct Run {
    std::uint32_t kind = 0;
    std::int64_t count = 1;
  };

  std::vector<PartGraph> kinds;
  /// The model's subgraphs in forward order. The first entry reads token IDs, and the last computes
  /// the loss. The entries in between are the layers, whose input and output have shape (local
  /// tokens, hidden size).
  std::vector<Run> runs;

  /// Returns the embedding, every layer and the head in forward order, each as an index into
  /// `kinds`, the list of the model's distinct operator graphs.
  std::vector<std::uint32_t> in_order() const;
};

/// Returns whether the output head also reads the word embedding, as with tied embeddings or
/// multi-token prediction.
inline bool ends_share_words(const Model& model) {
  return model.tied_embeddings || model.more_predictions > 0;
}

/// Returns the functions that build the operator graphs of the model's embedding, each distinct
/// layer and the head, and the order in which the graphs run. Keeps a reference to `model`.
ModelParts parts_of(const Model& model);

/// Returns the number of parameters that are active per token: all except the experts that the
/// token is not routed to.
std::int64_t active_parameters(const Model& model);

/// Returns a copy of `model` with the per-layer overrides of `kind`, such as its numbers of heads,
/// applied.
Model as_layer(const Model& model, const LayerKind& kind);
/// Returns whether `model` is a plain transformer, with one stack of layers between an embedding
/// and a head, instead of a model composed of components. layer_kinds() and with_layers() work only
/// for plain transformers.
bool is_layer_stack(const Model& model);
/// Returns the distinct layer configurations of a layer stack, such as dense and MoE.
std::vector<LayerKind> layer_kinds(const Model& model);

/// The number of tokens per sample that a layer or head processes, as a function of the sequence
/// length.
struct TokenCount {
  std::int64_t texts = 1;  ///< number of text sequences, each of Training::seq_len tokens
  /// The number of additional tokens per sample, such as image tokens. It is independent of
  /// seq_len.
  std::int64_t fixed = 0;

  std::int64_t of(std::int64_t seq_len) const { return texts * seq_len + fixed; }
  bool operator==(const TokenCount&) const = default;
};

/// The configuration that a set of identical transformer layers share. The layers may belong to a
/// plain transformer or to a component of a composed model.
struct LayerType {
  Model model;  ///< the model with this layer's overrides, from as_layer()
  LayerKind kind;
  TokenCount tokens = {};
  bool scales_products = true;  ///< whether the layers' GEMMs can run in FP8 or FP4
  bool splits_context = true;   ///< whether context parallelism shards their tokens
  bool attends_to_encoder = false;
  bool frozen = false;
};
/// Returns the distinct configurations of transformer layers in a model. A parallelism plan must be
/// valid for the head counts, widths and attention type of every configuration.
std::vector<LayerType> layer_types(const Model& model);
/// Returns whether some layer of the model has gated DeltaNet, KDA or Mamba-2.
bool has_recurrent_mixer(const Model& model);
/// Returns whether `holds` is true for one of the generic blocks of the text model.
bool has_block(const Model& model, const std::function<bool(const GenericBlock&)>& holds);

/// The input shape of a language-model head. head_of() returns nullopt unless the model has a
/// single loss, computed on logits over the same vocabulary as the model's input embedding.
struct LanguageHead {
  TokenCount tokens = {};
  std::int64_t width = 0;
};
std::optional<LanguageHead> head_of(const Model& model);

/// Returns each layer's relative cost for balancing pipeline stages: its weight count as nanotron
/// estimates it, 4 h^2 + 3 h f for hidden size h and active FFN width f. For a composed model,
/// returns the parameter count of each subgraph except the first and the last.
std::vector<std::int64_t> layer_costs(const Model& model);

/// Returns a copy of `model` that has `count` layers, all configured as `kind`.
Model with_layers(const Model& model, const LayerKind& kind, std::int64_t count);

}  // namespace stepcast
