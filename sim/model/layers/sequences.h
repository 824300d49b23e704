// Attention variants: cross-attention to an encoder, and self-attention without a packed QKV
// projection.
#pragma once

#include <optional>
#include <string>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// The output of an encoder. This rank holds as many of its sequences as of the decoder's.
struct OtherSequence {
  TensorId tensor = kNoTensor;
  std::int64_t tokens = 0;  ///< per sequence
  std::int64_t width = 0;
};

/// Settings of relative-position attention.
struct RelativePositions {
  std::int64_t memory = 0;       ///< tokens of the previous segment that a sequence also attends to
  bool both_directions = false;  ///< tokens also attend to later ones, so distances are signed
};

/// Properties of a layer that its Model does not describe.
struct LayerForm {
  OtherSequence asks = {};  ///< if it has a tensor, cross-attention to it follows self-attention
  /// Queries, keys and values have separate GEMMs, and keys have no bias (Whisper).
  bool unbiased_keys = false;
  std::optional<RelativePositions> relative = {};

  bool has_packed_projection() const { return !unbiased_keys && !relative; }
};

/// Appends self-attention with separate projections. Input and result are (local_tokens, H).
TensorId add_attention_apart(GraphBuilder& graph, TensorId input);
/// Appends unmasked cross-attention from `input` to the other sequence. Input and result are
/// (local_tokens, H).
TensorId add_cross_attention(GraphBuilder& graph, TensorId input, const LayerForm& form);

/// Appends relative-position attention, for simulation only: the data has no previous segment, and
/// distances are not encoded. Input and result are (local_tokens, H).
TensorId add_relative_attention(GraphBuilder& graph, TensorId input, const RelativePositions& form);

}  // namespace stepcast
