// Sign compression of gradients or moments: one bit per element, and the mean magnitude of each
// block.
#pragma once

#include <cstdint>

#include "kernels/cpu/compression.h"

namespace stepcast::cpu {

/// Sets bit i % 8 of codes[i / 8] if x[i] >= 0, and scales[b] to the mean magnitude of block b
/// [Karimireddy et al. 2019, algorithm 1].
void pack_signs(const QuantizeShape& shape, const float* x, std::uint8_t* codes, float* scales);

/// x = scale or -scale. Overwrites x.
void unpack_signs(const QuantizeShape& shape, const std::uint8_t* codes, const float* scales,
                  float* x);

}  // namespace stepcast::cpu
