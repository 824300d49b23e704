// Max pooling and average pooling over square windows of images.
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of a 2D pooling. The input x (planes, height, width) and the output y
/// (planes, out_height, out_width) are dense; a plane is one channel of one image. `padding` must
/// be less than `window`.
struct PoolingShape {
  std::int64_t planes = 0;
  std::int64_t height = 0;
  std::int64_t width = 0;
  std::int64_t window = 1;
  std::int64_t stride = 1;
  /// The number of padding elements on each side. Max pooling ignores these elements, and average
  /// pooling counts them as zeros.
  std::int64_t padding = 0;

  std::int64_t out_height() const { return (height + 2 * padding - window) / stride + 1; }
  std::int64_t out_width() const { return (width + 2 * padding - window) / stride + 1; }
};

}  // namespace stepcast
