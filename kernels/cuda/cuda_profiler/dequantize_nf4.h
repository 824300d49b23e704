// Dequantizes NF4 weights to 16 or 32 bits [Dettmers et al. 2023, QLoRA, section 3].
#pragma once

#include <array>
#include <cstdint>

#include "kernels/cuda/wrappers/stream.h"

namespace stepcast::cuda {

/// The number of weights that share a scale.
inline constexpr std::int64_t kNf4Block = 64;

/// The values of the 16 NF4 codes, which are quantiles of a normal distribution scaled to [-1, 1]
/// [QLoRA, appendix E].
inline constexpr std::array<float, 16> kNf4Levels = {
    -1.0F,      -0.6961928F, -0.5250731F, -0.3949175F, -0.2844414F, -0.1847734F, -0.0910500F, 0.0F,
    0.0795803F, 0.1609302F,  0.2461123F,  0.3379152F,  0.4407098F,  0.5626170F,  0.7229568F,  1.0F};

/// Sets weights[i] = levels[code i] * scales[i / kNf4Block] for `n` weights of type float, Bf16 or
/// Fp16. Each byte of `codes` holds two 4-bit codes, with the even-indexed code in the high four
/// bits. All arrays are in device memory.
template <typename T>
void dequantize_nf4(std::int64_t n, const std::uint8_t* codes, const float* levels,
                    const float* scales, T* weights, StreamHandle stream);

}  // namespace stepcast::cuda
