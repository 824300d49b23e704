// Describes one suggested change to a training script, for the user to read.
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
  std::string change;    ///< a short summary for a table, in the terms of PyTorch or the framework
  std::string how = {};  ///< whole sentences with the details and the pitfalls
  Numerics numerics = Numerics::kSame;
  /// The name under which the recorder applies this edit without changing the script
  /// (tools/python/stepcast_capture/forced_edits.py), or empty if it cannot.
  std::string forced = {};
  bool fails_without = false;  ///< The run will end with an error unless the edit is made.
  std::string_view rule = {};
};

}  // namespace stepcast
