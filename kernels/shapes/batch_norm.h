// Batch norm of images in training mode: every channel is normalized over the images and pixels of
// this rank [Ioffe and Szegedy 2015]. The backward pass recomputes the statistics from x.
#pragma once

#include <cstdint>

namespace stepcast {

/// x, y and their gradients (images, channels, pixels), dense; all vectors (channels).
struct BatchNormShape {
  std::int64_t images = 0;
  std::int64_t channels = 0;
  std::int64_t pixels = 0;
  float epsilon = 1e-5f;
  float momentum = 0.1f;  ///< of the running statistics: the weight of the new value
};

}  // namespace stepcast
