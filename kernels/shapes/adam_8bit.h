// Adam with 8-bit moments [Dettmers et al. 2022, "8-bit Optimizers via Block-wise Quantization"]. A
// byte encodes one of 256 values between -1 and 1 (second moments: 0 and 1), dense near 0, times
// the largest magnitude of its block.
#pragma once

#include <array>
#include <cstdint>

#include "kernels/shapes/compression.h"
#include "kernels/shapes/optimizer.h"

namespace stepcast {

/// The quantization table: the value of each code, ascending, and the midpoints between neighbors.
struct ByteScale {
  std::array<float, 256> values;
  std::array<float, 255> middles;
};
/// Returns the table of section 2.2: seven decades from 1e-6 up, each split into twice as many
/// equal intervals as the one below, with the midpoint of each interval; plus 0 and 1. The signed
/// table has half as many intervals, and their negatives.
const ByteScale& byte_scale(bool has_sign);

/// State of both moments of n parameters: bytes, and a scale for each block.
struct ByteMoments {
  std::uint8_t* codes1 = nullptr;
  float* scales1 = nullptr;
  std::uint8_t* codes2 = nullptr;
  float* scales2 = nullptr;
};

}  // namespace stepcast
