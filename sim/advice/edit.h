// Describes one suggested change to a training script, for the user to read.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/capture/source_location.h"

namespace stepcast {

/// How an edit affects the numerical results of training: not at all, only through rounding,
/// through a different precision, or through different batches.
enum class Numerics : std::uint8_t { kSame, kRounding, kPrecision, kBatches };
inline constexpr std::string_view kNumericsNames[] = {"same", "rounding", "precision", "batches"};

struct Edit {
  std::vector<SourceLocation> sources;  ///< the lines to edit, the most important first
  /// A short summary for the table of edits, using the API names of PyTorch or the training
  /// framework.
  std::string change;
  /// Instructions for making the edit, including its pitfalls, in complete sentences.
  std::string how = {};
  Numerics numerics = Numerics::kSame;
  /// The name of this edit in tools/python/stepcast_capture/forced_edits.py, which lets the
  /// recorder apply the edit during a capture without changing the script's source. Empty if the
  /// recorder cannot apply the edit.
  std::string forced = {};
  bool fails_without = false;  ///< The run will end with an error unless the edit is made.
  std::string_view rule = {};
};

}  // namespace stepcast
