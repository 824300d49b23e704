// Adam with 8-bit moments [Dettmers et al. 2022, "8-bit Optimizers via Block-wise Quantization"]. A
// byte encodes one of 256 values between -1 and 1 (second moments: 0 and 1), dense near 0, times
// the largest magnitude of its block.
#pragma once

#include <array>
#include <cstdint>

#include "kernels/shapes/compression.h"
#include "kernels/shapes/optimizer.h"

namespace stepcast {

/// The quantization table of 8-bit Adam: the value of each byte code, ascending, and the midpoints
/// between neighboring values.
struct ByteScale {
  std::array<float, 256> values;
  std::array<float, 255> middles;
};
/// Returns the signed or unsigned quantization table of 8-bit Adam [Dettmers et al. 2022, section
/// 2.2]. It holds 0, 1 and the midpoints of equal intervals in seven decades from 1e-6 up; each
/// decade has twice as many intervals as the one below. The signed table has half as many
/// intervals, and their negatives.
const ByteScale& byte_scale(bool has_sign);

/// Adam's first and second moments in 8 bits: each has one byte code per parameter, and one scale
/// per quantization block.
struct ByteMoments {
  std::uint8_t* codes1 = nullptr;
  float* scales1 = nullptr;
  std::uint8_t* codes2 = nullptr;
  float* scales2 = nullptr;
};

}  // namespace stepcast
