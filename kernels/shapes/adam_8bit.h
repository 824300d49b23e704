// Adam whose moments are bytes [Dettmers et al. 2022, "8-bit Optimizers via Block-wise
// Quantization"]. A byte stands for one of 256 numbers between -1 and 1 (second moments: 0 and 1),
// dense near 0, times the largest magnitude of its block.
#pragma once

#include <array>
#include <cstdint>

#include "kernels/shapes/compression.h"
#include "kernels/shapes/optimizer.h"

namespace stepcast {

/// The numbers that bytes stand for, ascending, and the middles between neighbours.
struct ByteScale {
  std::array<float, 256> values;
  std::array<float, 255> middles;
};
/// Section 2.2: seven powers of ten from 1e-6 up, each with twice as many equal parts as the one
/// below, and of each part its middle; 0; and 1. With a sign half as many parts, and their
/// negatives.
const ByteScale& byte_scale(bool has_sign);

/// State of both moments of n parameters: bytes, and a scale for each block.
struct ByteMoments {
  std::uint8_t* codes1 = nullptr;
  float* scales1 = nullptr;
  std::uint8_t* codes2 = nullptr;
  float* scales2 = nullptr;
};

}  // namespace stepcast
