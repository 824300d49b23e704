// What products of 8 and 4 bits are scaled by, and what else is held in few bits.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "sim/compute/scaled_numbers.h"

namespace stepcast {

struct NumberFormats {
  ScaleRecipe recipe = ScaleRecipe::kDelayed;  ///< of Training::precision fp8 and fp4
  /// Weights are held and gathered as products read them, without a copy in 16 bits.
  bool low_precision_gather = false;
  std::int64_t full_precision_layers = 0;  ///< the first and the last so many stay in 16 bits
  /// Numbers with one scale for a tensor are kept a second time, transposed, since the tensor cores
  /// multiply them in one layout only (Hopper). The device decides; a scenario settles it.
  bool transposed_copies = true;

  bool operator==(const NumberFormats&) const = default;
};

/// What "precision" of a training may be.
struct Precision {
  std::string_view name;  ///< "mxfp8"
  Dtype dtype{};
  ScaleRecipe recipe = ScaleRecipe::kDelayed;  ///< where the dtype is scaled
};
std::span<const Precision> precisions();
/// The name of such a row; the recipes of tensors and of blocks of 128 are all "fp8".
std::string_view precision_name(Dtype dtype, ScaleRecipe recipe);

}  // namespace stepcast
