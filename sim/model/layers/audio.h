// Layers that audio models need in addition to those in images.h. They convert audio frames to and
// from tokens, and gather windows of frames for convolutions over time.
#pragma once

#include <string>

#include "sim/model/layers/images.h"

namespace stepcast {

Flow add_dropout(GraphBuilder& graph, const std::string& name, const Flow& input);

/// add_frames_of_planes() converts feature maps to tokens, with one vector of all channels per
/// position. add_planes_of_frames() converts tokens back to feature maps of height 1.
Flow add_frames_of_planes(GraphBuilder& graph, const std::string& name, const Flow& planes);
Flow add_planes_of_frames(GraphBuilder& graph, const std::string& name, const Flow& frames);

/// Applies im2col over time: concatenates the `window` input frames of each output position, so
/// that a linear layer can compute the convolution. Edges are zero-padded. Throws Error(kInput)
/// unless `window` is odd and at least 2 * `stride` - 1, and `stride` divides the number of frames.
Flow add_frame_windows(GraphBuilder& graph, const std::string& name, const Flow& input,
                       std::int64_t window, std::int64_t stride);

}  // namespace stepcast
