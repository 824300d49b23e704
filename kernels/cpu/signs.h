// Sign compression of gradients or optimizer moments: stores one bit per element, and the mean
// magnitude of each block of consecutive elements.
#pragma once

#include <cstdint>

#include "kernels/cpu/compression.h"

namespace stepcast::cpu {

/// Compresses x to its signs: sets bit i % 8 of codes[i / 8] if x[i] >= 0, and scales[b] to the
/// mean magnitude of the b-th block of shape.block elements [Karimireddy et al. 2019, algorithm 1].
void pack_signs(const QuantizeShape& shape, const float* x, std::uint8_t* codes, float* scales);

/// Decompresses sign bits: overwrites each element of x with the scale of its quantization block,
/// negated if its bit in `codes` is clear.
void unpack_signs(const QuantizeShape& shape, const std::uint8_t* codes, const float* scales,
                  float* x);

}  // namespace stepcast::cpu
