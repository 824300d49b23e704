// Conversions between floats and the 8-bit formats of FP8 GEMMs, on the host.
#pragma once

#include <cmath>
#include <cstdint>
#include <cstring>

#include "kernels/cuda/ops/gemm.h"

namespace stepcast::cuda {

/// Returns the largest finite number.
constexpr float largest_of(Fp8 kind) { return kind == Fp8::kE4m3 ? 448.0F : 57344.0F; }

/// The number of mantissa bits, and the exponent bias.
struct Fp8Format {
  int fraction, bias;
  std::uint32_t largest, not_a_number;  ///< without sign
};

inline Fp8Format fp8_format(Fp8 kind) {
  return kind == Fp8::kE4m3 ? Fp8Format{3, 7, 0x7e, 0x7f} : Fp8Format{2, 15, 0x7b, 0x7f};
}

/// Rounds to the nearest number, ties to even, and saturates as cvt.satfinite does. The fraction is
/// cut to the format's length after half of the last place has been added.
inline std::uint8_t to_fp8(Fp8 kind, float x) {
  const Fp8Format f = fp8_format(kind);
  std::uint32_t bits = 0;
  std::memcpy(&bits, &x, sizeof(bits));
  const std::uint32_t sign = bits >> 24 & 0x80, magnitude = bits & 0x7fffffff;
  if (magnitude > 0x7f800000) return static_cast<std::uint8_t>(sign | f.not_a_number);
  const int cut = 23 - f.fraction;
  std::uint32_t result = 0;
  if (magnitude >> 23 > static_cast<std::uint32_t>(127 - f.bias)) {
    const std::uint32_t rounded = magnitude + (1U << (cut - 1)) - 1 + (magnitude >> cut & 1);
    result = (rounded - (static_cast<std::uint32_t>(127 - f.bias) << 23)) >> cut;
  } else {
    // 1.5 * 2^23 units of the smallest subnormal number: adding it rounds to whole units.
    const float unit = std::ldexp(1.0F, 1 - f.bias - f.fraction);
    const float shift = 12582912.0F * unit;
    float value = 0;
    std::memcpy(&value, &magnitude, sizeof(value));
    result = static_cast<std::uint32_t>((value + shift - shift) / unit);
  }
  return static_cast<std::uint8_t>(sign | (result < f.largest ? result : f.largest));
}

inline float from_fp8(Fp8 kind, std::uint8_t bits) {
  const Fp8Format f = fp8_format(kind);
  const int exponent = (bits & 0x7f) >> f.fraction, fraction = bits & ((1 << f.fraction) - 1);
  const bool special = kind == Fp8::kE4m3 ? (bits & 0x7f) == 0x7f : exponent == 31;
  float value = std::ldexp(static_cast<float>(fraction), 1 - f.bias - f.fraction);
  if (exponent > 0)
    value = std::ldexp(static_cast<float>(fraction + (1 << f.fraction)),
                       exponent - f.bias - f.fraction);
  if (special) value = kind == Fp8::kE5m2 && fraction == 0 ? INFINITY : NAN;
  return (bits & 0x80) != 0 ? -value : value;
}

}  // namespace stepcast::cuda
