#include "sim/plan/number_formats.h"

#include <algorithm>

#include "sim/base/error.h"

namespace stepcast {
namespace {

constexpr Precision kPrecisions[] = {
    {"fp32", Dtype::kFp32},
    {"tf32", Dtype::kTf32},
    {"fp16", Dtype::kFp16},
    {"bf16", Dtype::kBf16},
    {"fp8", Dtype::kFp8},
    {"mxfp8", Dtype::kFp8, ScaleRecipe::kMxfp8},
    {"nvfp4", Dtype::kFp4, ScaleRecipe::kNvfp4},
};

}  // namespace

std::span<const Precision> precisions() { return kPrecisions; }

std::string_view precision_name(Dtype dtype, ScaleRecipe recipe) {
  const bool own = recipe == ScaleRecipe::kMxfp8 || recipe == ScaleRecipe::kNvfp4;
  const auto* const row = std::ranges::find_if(kPrecisions, [&](const Precision& precision) {
    const bool is_scaled = size_of(precision.dtype) == 1;
    return precision.dtype == dtype &&
           (!is_scaled || precision.recipe == (own ? recipe : ScaleRecipe::kDelayed));
  });
  return row == std::end(kPrecisions) ? name_of(dtype) : row->name;
}

}  // namespace stepcast
