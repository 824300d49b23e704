// Batch norm of images in training mode: every channel is normalized over the images and pixels of
// this rank [Ioffe and Szegedy 2015]. The backward pass recomputes the statistics from x.
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of a batch norm. The input x, the output y and their gradients are dense
/// (images, channels, pixels); parameters and statistics have one element per channel.
struct BatchNormShape {
  std::int64_t images = 0;
  std::int64_t channels = 0;
  std::int64_t pixels = 0;
  float epsilon = 1e-5f;
  float momentum = 0.1f;  ///< weight of the current batch in the running statistics
};

}  // namespace stepcast
