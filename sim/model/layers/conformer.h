// Conformers [Gulati et al. 2020]: transformer layers with a convolution over time between
// attention and MLP, on frames that two convolutions have subsampled.
#pragma once

#include "sim/model/flow.h"
#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// Appends a Conformer layer: a half-step MLP, relative-position attention, a convolution over
/// `window` frames, another half-step MLP and a norm (Gulati et al. 2020, figure 1). Input and
/// result have one row per token.
TensorId add_conformer_layer(GraphBuilder& graph, TensorId stream, std::int64_t window);

/// Appends the subsampling of audio frames: `times` 3 x 3 convolutions with stride 2 over time and
/// frequency, and a linear layer to the graph's hidden size. `audio` is (1, frames, frequencies).
Flow add_fewer_frames(GraphBuilder& graph, const Flow& audio, std::int64_t channels,
                      std::int64_t times);

}  // namespace stepcast
