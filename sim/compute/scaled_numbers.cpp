#include "sim/compute/scaled_numbers.h"

#include "sim/base/error.h"

namespace stepcast {
namespace {

using enum ScaleRecipe;
constexpr std::int64_t kTensorScale = 4;

// The formats follow Transformer Engine (transformer_engine/common/recipe/__init__.py) and, for
// blockwise scaling, the DeepSeek-V3 Technical Report (2024), section 3.3.2.
//
// NVFP4 weights use one scale per 16 x 16 tile, but store a copy of it for each row of the tile.
// They thus have as many stored scales as other NVFP4 tensors, so `weight_square` stays 0.
constexpr ScaledFormat kFormats[] = {
    {.recipe = kDelayed, .name = "delayed", .dtype = Dtype::kFp8, .has_tensor_scale = true},
    {.recipe = kCurrent,
     .name = "current",
     .dtype = Dtype::kFp8,
     .has_tensor_scale = true,
     .needs_maximum = true},
    {.recipe = kBlockwise,
     .name = "blockwise",
     .dtype = Dtype::kFp8,
     .in_a_row = 128,
     .weight_square = 128,
     .scale_bytes = 4},
    {.recipe = kMxfp8, .name = "mxfp8", .dtype = Dtype::kFp8, .in_a_row = 32, .scale_bytes = 1},
    {.recipe = kNvfp4,
     .name = "nvfp4",
     .dtype = Dtype::kFp4,
     .bits = 4,
     .in_a_row = 16,
     .scale_bytes = 1,
     .has_tensor_scale = true,
     .needs_maximum = true},
};

std::int64_t pieces(std::int64_t length, std::int64_t piece) {
  return (length + piece - 1) / piece;
}

}  // namespace

std::span<const ScaledFormat> scaled_formats() { return kFormats; }

const ScaledFormat& format_of(ScaleRecipe recipe) {
  const ScaledFormat& format = kFormats[static_cast<std::size_t>(recipe)];
  STEPCAST_CHECK(format.recipe == recipe, "the formats are not in the order of ScaleRecipe");
  return format;
}

Bytes scaled_size(const ScaledFormat& format, std::int64_t rows, std::int64_t columns,
                  bool is_weight) {
  std::int64_t bytes = pieces(rows * columns * format.bits, 8);
  if (is_weight && format.weight_square > 0)
    bytes += format.scale_bytes * pieces(rows, format.weight_square) *
             pieces(columns, format.weight_square);
  else if (format.in_a_row > 0)
    bytes += format.scale_bytes * rows * pieces(columns, format.in_a_row);
  return Bytes(bytes + (format.has_tensor_scale ? kTensorScale : 0));
}

Kernel cast_kernel(std::int64_t numbers, Bytes written) {
  const std::int64_t read = numbers * size_of(Dtype::kBf16);
  constexpr std::int64_t kMovedByCopy = 2 * size_of(Dtype::kBf16);
  return {.kind = KernelKind::kCopy,
          .dtype = Dtype::kBf16,
          .dims = {pieces(read + written.value(), kMovedByCopy)}};
}

}  // namespace stepcast
