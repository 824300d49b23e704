// Floating-point formats of 16 bits, computed from their definitions. The product's own
// conversions are not used here, so that the tests compare two independent implementations.
#pragma once

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>

namespace stepcast::emulation::ptx {

struct FloatFormat {
  int exponent_bits, fraction_bits;

  constexpr int bias() const { return (1 << (exponent_bits - 1)) - 1; }
  constexpr std::uint32_t infinity() const { return ((1U << exponent_bits) - 1) << fraction_bits; }
};

inline constexpr FloatFormat kF16{5, 10}, kBf16{8, 7};
inline constexpr std::uint32_t kSignBit = 0x8000, kCanonicalNan = 0x7fff;

/// Rounds to the nearest value of the format, ties to even.
inline std::uint32_t encoded(FloatFormat format, float x) {
  if (std::isnan(x)) return kCanonicalNan;
  const std::uint32_t sign = std::signbit(x) ? kSignBit : 0;
  if (std::isinf(x)) return sign | format.infinity();
  // Subnormal numbers have the spacing of the smallest exponent.
  const int float_exponent = static_cast<int>(std::bit_cast<std::uint32_t>(x) >> 23 & 0xff) - 127;
  const int exponent = std::max(float_exponent, 1 - format.bias());
  const auto per_spacing = std::bit_cast<double>(
      static_cast<std::uint64_t>(1023 + format.fraction_bits - exponent) << 52);
  // The count includes the implicit leading bit, which carries into the exponent field.
  const auto spacings = static_cast<std::uint32_t>(std::lrint(std::fabs(x) * per_spacing));
  const auto field = static_cast<std::uint32_t>(exponent + format.bias() - 1);
  return sign | std::min((field << format.fraction_bits) + spacings, format.infinity());
}

inline float from_bf16(std::uint16_t bits) {
  return std::bit_cast<float>(static_cast<std::uint32_t>(bits) << 16);
}

inline float from_f16(std::uint16_t bits) {
  const std::uint32_t sign = (bits & kSignBit) << 16, magnitude = (bits & 0x7fffU) << 13;
  if ((bits & 0x7fffU) >= kF16.infinity())
    return std::bit_cast<float>(sign | 0x7f800000 | magnitude);
  // Read as a float, the fields have the bias 127 instead of 15.
  return std::bit_cast<float>(sign | magnitude) * 0x1p112F;
}

}  // namespace stepcast::emulation::ptx
