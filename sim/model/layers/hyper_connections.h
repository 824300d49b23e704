// Manifold-constrained hyper-connections [DeepSeek-AI 2026, DeepSeek-V4]: a model has several
// residual streams. Each block reads a weighted sum of them, and its result is added to a mixture
// of them. All weights are computed for each token. With one stream, these are plain residuals.
#pragma once

#include <string>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// The state of a residual branch: the residual streams that bypass one block, and its input.
struct Branch {
  TensorId streams = kNoTensor;
  TensorId input = kNoTensor;  ///< the block's input, (local_tokens, H)
  TensorId mix = kNoTensor;    ///< per-token weights that mix the streams; none with one stream
};

Branch begin_branch(GraphBuilder& graph, const std::string& name, TensorId streams);

/// Adds `result` of the block to the streams, and returns them.
TensorId end_branch(GraphBuilder& graph, const std::string& name, const Branch& branch,
                    TensorId result);

/// Copies the embedding into each stream.
TensorId expand_streams(GraphBuilder& graph, TensorId embedding);

/// Returns the weighted sum of the streams that the head reads.
TensorId collapse_streams(GraphBuilder& graph, TensorId streams);

}  // namespace stepcast
