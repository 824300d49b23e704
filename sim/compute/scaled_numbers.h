// Describes the scaled FP8 and FP4 formats of GEMM inputs, and computes the size of a quantized
// tensor and the memory traffic of quantizing it. scaled_numbers.cpp lists the scaling recipes.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "sim/compute/kernels.h"

namespace stepcast {

/// An FP8 or FP4 scaling recipe: which elements share a scale factor, and when it is computed.
enum class ScaleRecipe : std::uint8_t {
  kDelayed,    ///< one scale per tensor, from the amax of past steps
  kCurrent,    ///< one scale per tensor, from its current values
  kBlockwise,  ///< one scale per 128 elements, square tiles for weights (DeepSeek-V3, section 3.3)
  kMxfp8,      ///< one scale per 32 elements
  kNvfp4,      ///< one scale per 16 elements
};

struct ScaledFormat {
  ScaleRecipe recipe{};
  std::string_view name;  ///< the recipe's name, such as "delayed"
  Dtype dtype{};          ///< data type of the GEMMs
  std::int64_t bits = 8;  ///< bits per element
  /// Number of consecutive elements that share a scale; 0 means one scale per tensor.
  std::int64_t in_a_row = 0;
  /// For weights, the edge length of the square tiles whose elements share a scale. 0 means that
  /// weights are scaled like other tensors.
  std::int64_t weight_square = 0;
  std::int64_t scale_bytes = 0;   ///< size of one block scale
  bool has_tensor_scale = false;  ///< the tensor has one fp32 scale for all its elements
  bool needs_maximum = false;     ///< the cast reads the tensor once more to find its maximum

  /// Returns whether the format uses block scaling. A tensor and its transpose then quantize
  /// differently, since different elements share a scale.
  bool is_in_blocks() const { return in_a_row > 0; }
};

/// Returns all FP8 and FP4 formats, in the order of ScaleRecipe.
std::span<const ScaledFormat> scaled_formats();
const ScaledFormat& format_of(ScaleRecipe recipe);

/// Returns the size of one quantized copy of a (rows, columns) tensor, including its scales.
Bytes scaled_size(const ScaledFormat& format, std::int64_t rows, std::int64_t columns,
                  bool is_weight);

/// Returns a quantization kernel that reads `numbers` 16-bit elements and writes `written` bytes.
/// It is modeled as a copy with the same memory traffic.
Kernel cast_kernel(std::int64_t numbers, Bytes written);

}  // namespace stepcast
