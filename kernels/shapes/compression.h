// Gradient compression for communication: top-k sparsification or 8-bit quantization.
#pragma once

#include <algorithm>
#include <cstdint>

namespace stepcast {

/// Shape of a blockwise int8 quantization of n elements: code q[i] in quantization block b
/// represents scales[b] * q[i].
struct QuantizeShape {
  std::int64_t n = 0;
  std::int64_t block = 256;  ///< elements that share a scale; the last block may be shorter

  constexpr std::int64_t blocks() const { return (n + block - 1) / block; }
};

/// Shape of a low-rank factor in PowerSGD gradient compression [Vogels et al. 2019]: `count`
/// vectors of `length` elements, stored consecutively.
struct Vectors {
  std::int64_t count = 0, length = 0;
};

/// Returns element `column` of a pseudorandom replacement for vector `row` of a PowerSGD factor.
/// Orthogonalization uses the replacement when the original vector is linearly dependent on the
/// others. The values are uniform in [-1, 1) rather than just +1 or -1, because random sign vectors
/// are often linearly dependent themselves.
constexpr float stand_in(std::int64_t row, std::int64_t column) {
  std::uint32_t mixed = (static_cast<std::uint32_t>(row) + 1) * 2654435761U +
                        (static_cast<std::uint32_t>(column) + 1) * 2246822519U;
  mixed = (mixed ^ mixed >> 15) * 2246822519U;
  mixed = (mixed ^ mixed >> 13) * 3266489917U;
  return static_cast<float>(mixed >> 8) * 0x1p-23F - 1.0F;
}
/// The threshold for linear dependence: a vector of a PowerSGD factor counts as dependent if
/// orthogonalization leaves at most this fraction of its squared norm.
inline constexpr double kDependent = 1e-13;

}  // namespace stepcast
