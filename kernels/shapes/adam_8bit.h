// Adam with 8-bit moments [Dettmers et al. 2022, "8-bit Optimizers via Block-wise Quantization"].
// Each moment is stored as a one-byte index into a table of 256 values, which are spaced most
// closely near 0. The table spans [-1, 1] for first moments and [0, 1] for second moments. To
// dequantize a moment, multiply its table value by the largest magnitude in its quantization block.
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
/// 2.2]. Each of the seven decades from [1e-7, 1e-6] to [0.1, 1] is divided into equal intervals,
/// twice as many as in the decade below. The table holds the midpoints of these intervals, plus 0
/// and 1. The signed table uses half as many intervals, and also holds the negated midpoints.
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
