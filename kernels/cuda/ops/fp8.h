// Conversions between floats and the 8-bit formats of FP8 GEMMs, on the host.
#pragma once

#include <cstdint>

#include "kernels/cuda/ops/gemm.h"

namespace stepcast::cuda {

/// Largest finite number.
constexpr float largest_of(Fp8 kind) { return kind == Fp8::kE4m3 ? 448.0F : 57344.0F; }

/// The nearest number, ties to even; beyond the largest finite one, that one (as cvt.satfinite).
/// NaN becomes NaN.
std::uint8_t to_fp8(Fp8 kind, float x);
float from_fp8(Fp8 kind, std::uint8_t bits);

}  // namespace stepcast::cuda
