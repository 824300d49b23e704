// The shape of a 2D convolution. The CPU kernel unfolds each image into a matrix of patches
// (im2col) and runs one GEMM per image, or uses oneDNN if that is available and faster
// (tuned_kernels.h).
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of a 2D convolution with a square kernel. The input x is
/// (images, in_channels, height, width), the weights are
/// (out_channels, in_channels, kernel, kernel), and the output y is
/// (images, out_channels, out_height, out_width); all are dense.
struct ConvolutionShape {
  std::int64_t images = 0;
  std::int64_t in_channels = 0;
  std::int64_t height = 0;
  std::int64_t width = 0;
  std::int64_t out_channels = 0;
  std::int64_t kernel = 1;
  std::int64_t stride = 1;
  std::int64_t padding = 0;  ///< rows and columns of zeros on each side

  std::int64_t out_height() const { return (height + 2 * padding - kernel) / stride + 1; }
  std::int64_t out_width() const { return (width + 2 * padding - kernel) / stride + 1; }
  std::int64_t patch() const { return in_channels * kernel * kernel; }
  std::int64_t positions() const { return out_height() * out_width(); }
  /// Returns the workspace size in floats: the im2col matrix of one image, (patch(), positions()).
  std::int64_t workspace() const { return patch() * positions(); }
};

}  // namespace stepcast
