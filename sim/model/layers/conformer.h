// The layers of Conformer speech models [Gulati et al. 2020]. A Conformer layer is a transformer
// layer with a convolution over time between attention and the MLP. The input audio frames are
// first subsampled by strided convolutions.
#pragma once

#include "sim/model/flow.h"
#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// Appends a Conformer layer: a half-step MLP, relative-position attention, a convolution over
/// `window` frames, another half-step MLP and a norm (Gulati et al. 2020, figure 1). Input and
/// result have one row per token.
TensorId add_conformer_layer(GraphBuilder& graph, TensorId stream, std::int64_t window);

/// Appends the subsampling of audio frames. It applies a 3 x 3 convolution with stride 2 over time
/// and frequency `times` times, and then a linear layer to the model's hidden size. `audio` has
/// shape (1, frames, frequencies).
Flow add_fewer_frames(GraphBuilder& graph, const Flow& audio, std::int64_t channels,
                      std::int64_t times);

}  // namespace stepcast
