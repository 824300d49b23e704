// Manifold-constrained hyper-connections [DeepSeek-AI 2026, DeepSeek-V4], which give a model
// several parallel residual streams. Each attention or MLP block reads a weighted sum of the
// streams. The streams are then mixed with each other, and the block's output is added to them. The
// mixing weights are computed per token. With one stream, this reduces to plain residual
// connections.
#pragma once

#include <string>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// The tensors of the residual connection around one attention or MLP block: the residual streams
/// that bypass the block, and the block's input.
struct Branch {
  TensorId streams = kNoTensor;
  TensorId input = kNoTensor;  ///< the block's input, (local_tokens, H)
  /// The per-token weights that mix the residual streams, or kNoTensor if there is only one stream.
  TensorId mix = kNoTensor;
};

Branch begin_branch(GraphBuilder& graph, const std::string& name, TensorId streams);

/// Adds the block's output `result` to the residual streams of `branch`, and returns the updated
/// streams.
TensorId end_branch(GraphBuilder& graph, const std::string& name, const Branch& branch,
                    TensorId result);

/// Initializes each of the parallel residual streams with a copy of the embedding.
TensorId expand_streams(GraphBuilder& graph, TensorId embedding);

/// Combines the residual streams into one by a weighted sum, and returns it as the input of the
/// output head.
TensorId collapse_streams(GraphBuilder& graph, TensorId streams);

}  // namespace stepcast
