// Describes one suggested change to a training script, for the user to read.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/capture/source_location.h"

namespace stepcast {

/// How an edit affects the numerical results of training: not at all, only through rounding,
/// through a different precision, through different batches, or through a different model.
enum class Numerics : std::uint8_t { kSame, kRounding, kPrecision, kBatches, kModel };
inline constexpr std::string_view kNumericsNames[] = {"same", "rounding", "precision", "batches",
                                                      "model"};

/// The actions that change the script's command instead of its source. Their arguments are a name
/// and a value.
inline constexpr std::string_view kSetArgument = "argument", kSetVariable = "variable";

/// One change that a program can make to the script.
struct ScriptChange {
  /// One of the two actions above, or a key of ACTIONS in tools/python/stepcast_capture/edits/
  /// patch.py. The function that it names there documents the lines and the arguments.
  std::string_view action;
  std::vector<SourceLocation> lines;  ///< lines of one file
  std::vector<std::string> arguments = {};
};

struct Edit {
  std::vector<SourceLocation> sources;  ///< the lines to edit, the most important first
  /// A short summary for the table of edits, using the API names of PyTorch or the training
  /// framework.
  std::string change;
  /// Instructions for making the edit by hand, in complete sentences.
  std::string how = {};
  /// What the user must know even if a patch makes the edit, in complete sentences.
  std::string caveat = {};
  Numerics numerics = Numerics::kSame;
  /// The changes that make this edit, from which `explain --check` builds its patch. Empty if the
  /// edit can only be made by hand.
  std::vector<ScriptChange> changes = {};
  /// Whether the edit is meant to change collectives other than the last reduction of gradients.
  bool changes_collectives = false;
  bool fails_without = false;  ///< The run will end with an error unless the edit is made.
  std::string_view rule = {};
};

}  // namespace stepcast
