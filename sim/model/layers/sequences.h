// Attention variants: cross-attention to an encoder, and self-attention without a packed QKV
// projection.
#pragma once

#include <optional>
#include <string>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// The output of an encoder, which cross-attention reads. Its batch size on this rank equals the
/// decoder's.
struct OtherSequence {
  TensorId tensor = kNoTensor;
  std::int64_t tokens = 0;  ///< tokens per sequence
  std::int64_t width = 0;
};

/// Settings of relative-position attention.
struct RelativePositions {
  /// The number of cached tokens from the previous text segment that a sequence also attends to
  /// (Transformer-XL).
  std::int64_t memory = 0;
  /// Whether tokens also attend to later tokens, so that relative positions can be negative.
  bool both_directions = false;
};

/// A transformer layer's attention options that the Model struct cannot express, such as
/// cross-attention.
struct LayerForm {
  /// The encoder output that the layer's cross-attention reads. If it is unset, the layer has only
  /// self-attention.
  OtherSequence asks = {};
  /// Queries, keys and values have separate GEMMs, and keys have no bias (Whisper).
  bool unbiased_keys = false;
  std::optional<RelativePositions> relative = {};

  bool has_packed_projection() const { return !unbiased_keys && !relative; }
};

/// Appends self-attention with separate query, key and value projections. The input and the result
/// have the shape (tokens on this rank, hidden size).
TensorId add_attention_apart(GraphBuilder& graph, TensorId input);
/// Appends unmasked cross-attention from `input` to the encoder output `form.asks`. The input and
/// the result have the shape (tokens on this rank, hidden size).
TensorId add_cross_attention(GraphBuilder& graph, TensorId input, const LayerForm& form);

/// Appends relative-position attention, as in Transformer-XL. The input and the result have the
/// shape (tokens on this rank, hidden size). The layer can be simulated but not executed, because
/// the training data does not supply the previous text segment, and the relative position encodings
/// are never computed.
TensorId add_relative_attention(GraphBuilder& graph, TensorId input, const RelativePositions& form);

}  // namespace stepcast
