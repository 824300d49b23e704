// Layers of models that read more than one sequence of tokens: decoders that ask an encoder, and
// attention whose projections are no single product.
#pragma once

#include <optional>
#include <string>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// Rows of another sequence: what an encoder made. This rank has as many of them as of its own.
struct OtherSequence {
  TensorId tensor = kNoTensor;
  std::int64_t tokens = 0;  ///< of each sequence
  std::int64_t width = 0;
};

/// Of attention that knows how far tokens are apart.
struct RelativePositions {
  std::int64_t memory = 0;       ///< tokens of the segment before that a sequence sees as well
  bool both_directions = false;  ///< tokens see those behind them: distances have a sign
};

/// What a layer has beside what its model says.
struct LayerForm {
  OtherSequence asks = {};  ///< with a tensor: the layer attends to it after its own tokens
  /// Queries, keys and values are products of their own, and keys have no bias (Whisper).
  bool unbiased_keys = false;
  std::optional<RelativePositions> relative = {};

  bool has_packed_projection() const { return !unbiased_keys && !relative; }
};

/// Self-attention with its projections as `form` says; input and result (local_tokens, H).
TensorId add_attention_apart(GraphBuilder& graph, TensorId input);
/// Queries of `input` ask the other sequence, without a mask; input and result (local_tokens, H).
TensorId add_cross_attention(GraphBuilder& graph, TensorId input, const LayerForm& form);

/// Timed only: no data has a segment before it, and distances are encoded as nothing. Input and
/// result (local_tokens, H).
TensorId add_relative_attention(GraphBuilder& graph, TensorId input, const RelativePositions& form);

}  // namespace stepcast
