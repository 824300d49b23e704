// Compression of gradients before they are sent: the largest elements only, or eight bits each.
#pragma once

#include <algorithm>
#include <cstdint>

namespace stepcast {

/// int8 quantisation in blocks: element i of block b is scales[b] * q[i].
struct QuantizeShape {
  std::int64_t n = 0;
  std::int64_t block = 256;  ///< elements that share a scale; the last block may be shorter

  constexpr std::int64_t blocks() const { return (n + block - 1) / block; }
};

/// The few vectors that a matrix is sent as [Vogels et al. 2019, PowerSGD], one behind the other.
struct Vectors {
  std::int64_t count = 0, length = 0;
};

/// Of a row that depends on those before it: what is made orthogonal in its place. Numbers between
/// -1 and 1 that look like chance, as signs alone are often dependent, too.
constexpr float stand_in(std::int64_t row, std::int64_t column) {
  std::uint32_t mixed = (static_cast<std::uint32_t>(row) + 1) * 2654435761U +
                        (static_cast<std::uint32_t>(column) + 1) * 2246822519U;
  mixed = (mixed ^ mixed >> 15) * 2246822519U;
  mixed = (mixed ^ mixed >> 13) * 3266489917U;
  return static_cast<float>(mixed >> 8) * 0x1p-23F - 1.0F;
}
/// What is left of the square of a row's length, below which it counts as dependent.
inline constexpr double kDependent = 1e-13;

}  // namespace stepcast
