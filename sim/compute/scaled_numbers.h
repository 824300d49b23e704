// FP8 and FP4 formats with scales, as GEMMs read them: the size of a quantized tensor and the
// memory traffic of a cast. Each recipe is a row in scaled_numbers.cpp.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "sim/compute/kernels.h"

namespace stepcast {

/// Which elements share a scale, and when the scale is known.
enum class ScaleRecipe : std::uint8_t {
  kDelayed,    ///< per tensor, from the maxima of past steps
  kCurrent,    ///< per tensor, from its current values
  kBlockwise,  ///< blocks of 128, square blocks for weights (DeepSeek-V3, section 3.3)
  kMxfp8,      ///< blocks of 32
  kNvfp4,      ///< blocks of 16
};

struct ScaledFormat {
  ScaleRecipe recipe{};
  std::string_view name;  ///< "delayed"
  Dtype dtype{};          ///< data type of the GEMMs
  std::int64_t bits = 8;  ///< per element
  /// Number of consecutive elements that share a scale; 0 means one scale per tensor.
  std::int64_t in_a_row = 0;
  /// Side of a square weight block; 0: same blocks as other tensors.
  std::int64_t weight_square = 0;
  std::int64_t scale_bytes = 0;   ///< size of one block scale
  bool has_tensor_scale = false;  ///< fp32
  bool needs_maximum = false;     ///< the cast reads the tensor once more to find its maximum

  /// With block scaling, a tensor and its transpose quantize differently, since their blocks
  /// differ.
  bool is_in_blocks() const { return in_a_row > 0; }
};

/// Returns the formats in the order of ScaleRecipe.
std::span<const ScaledFormat> scaled_formats();
const ScaledFormat& format_of(ScaleRecipe recipe);

/// Returns the size of one copy of a (rows, columns) tensor, including its scales.
Bytes scaled_size(const ScaledFormat& format, std::int64_t rows, std::int64_t columns,
                  bool is_weight);

/// Returns a kernel that reads `numbers` 16-bit elements and writes `written` bytes. It is modeled
/// as a copy with the same memory traffic.
Kernel cast_kernel(std::int64_t numbers, Bytes written);

}  // namespace stepcast
