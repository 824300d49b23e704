// A change to a training script, in words.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/capture/source_location.h"

namespace stepcast {

/// What an edit does to the numbers that training computes.
enum class Numerics : std::uint8_t { kSame, kRounding, kPrecision, kBatches };
inline constexpr std::string_view kNumericsNames[] = {"same", "rounding", "precision", "batches"};

struct Edit {
  std::vector<SourceLocation> sources;  ///< the lines to edit, the most important first
  std::string change;                   ///< in the words of PyTorch or the framework; fits a table
  std::string how = {};                 ///< whole sentences with the details and the pitfalls
  Numerics numerics = Numerics::kSame;
  /// The word by which tools/python/stepcast_capture/forced_edits.py makes the edit, if it can.
  std::string forced = {};
  bool fails_without = false;  ///< The run will end with an error unless the edit is made.
  std::string_view rule = {};
};

}  // namespace stepcast
