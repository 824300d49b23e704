// Layers on feature maps ("planes"): convolutions, norms, activations and pooling. Each function
// appends to a graph and returns its output. Images are not sharded across ranks.
#pragma once

#include <optional>
#include <string>

#include "sim/model/flow.h"
#include "sim/model/layers/graph_builder.h"

namespace stepcast {

struct Convolution {
  std::string name = {};
  std::int64_t channels = 0;           ///< output channels
  std::int64_t height = 1, width = 1;  ///< kernel size
  std::int64_t stride = 1;
  std::int64_t groups = 1;  ///< number of channel groups, as in torch.nn.Conv2d
  /// Zero padding on each side. The default preserves the size at stride 1 with an odd kernel size.
  std::optional<std::int64_t> padding = {};
  /// Whether the convolution has a bias. The bias is added by a separate kernel that can be
  /// simulated, but not executed.
  bool bias = false;
  /// Whether to reuse the weights of an earlier layer with the same name, if there is one.
  bool shared = false;
};
/// Appends a convolution. Throws Error(kInput) if `groups` does not divide the channels, or if the
/// output would be empty.
Flow add_convolution(GraphBuilder& graph, const Flow& input, const Convolution& layer);

/// Appends a batch norm. As in torch.nn.BatchNorm2d, each rank computes the statistics from its own
/// microbatch.
Flow add_batch_norm(GraphBuilder& graph, const std::string& name, const Flow& input);

/// Appends a frozen batch norm: a fixed gain and bias per channel, without parameters.
Flow add_frozen_norm(GraphBuilder& graph, const std::string& name, const Flow& input);
/// Appends squeeze-and-excitation (Hu et al. 2017). The channel means pass through two linear
/// layers, the first with `squeezed` outputs, and the result scales each channel.
Flow add_squeeze_and_excite(GraphBuilder& graph, const std::string& name, const Flow& input,
                            std::int64_t squeezed, KernelArguments::Function function);
/// Appends 2x nearest-neighbor upsampling to an output of size `height` x `width`. If `height` or
/// `width` is odd, the doubled input is cropped by one row or column.
Flow add_upsampling(GraphBuilder& graph, const std::string& name, const Flow& input,
                    std::int64_t height, std::int64_t width);

/// Appends an activation function. ReLU saves its output for the backward pass, like PyTorch's
/// in-place ReLU. All other functions save their input.
Flow add_function(GraphBuilder& graph, const std::string& name, const Flow& input,
                  KernelArguments::Function function);

struct Pooling {
  std::string name = {};
  bool maximum = true;  ///< true for max pooling, false for average pooling
  std::int64_t window = 2, stride = 2, padding = 0;
};
Flow add_pooling(GraphBuilder& graph, const Flow& input, const Pooling& layer);
/// Appends global average pooling, which gives one feature vector per sample.
Flow add_mean_of_planes(GraphBuilder& graph, const std::string& name, const Flow& input);

/// Appends the sum of two tensors. Throws Error(kInput) if their shapes differ.
Flow add_sum(GraphBuilder& graph, const std::string& name, const Flow& branch, const Flow& other);

}  // namespace stepcast
