// Describes one suggested change to a training script, for the user to read.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/capture/edit_sites.h"

namespace stepcast {

/// How an edit affects the numerical results of training: not at all, only through rounding,
/// through a different precision, through different batches, or through a different model.
enum class Numerics : std::uint8_t { kSame, kRounding, kPrecision, kBatches, kModel };
inline constexpr std::string_view kNumericsNames[] = {"same", "rounding", "precision", "batches",
                                                      "model"};

/// The actions that change the script's command instead of its source. Their arguments are a name
/// and a value.
inline constexpr std::string_view kSetArgument = "argument", kSetVariable = "variable";

/// The actions that rewrite a computation in the source. A check computes both versions.
inline constexpr std::string_view kFuseAttention = "sdpa", kUseForeach = "foreach";

/// One change that a program can make to the script.
struct ScriptChange {
  /// One of the four actions above, or one that is only applied in memory, by syntax_changes.py or
  /// in_memory.py in tools/python/stepcast_capture. Its function documents the lines and arguments.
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
  std::string patch_note = {};  ///< what replaces `how` once the edit has a patch
  /// The risks of the edit, in complete sentences. The user must know them however it is made.
  std::string caveat = {};
  Numerics numerics = Numerics::kSame;
  /// The changes that make this edit, with which `explain --check` captures the script. Empty if
  /// the edit can only be made by hand.
  std::vector<ScriptChange> changes = {};
  /// Whether the edit is meant to change collectives other than the last reduction of gradients.
  bool changes_collectives = false;
  bool fails_without = false;  ///< The run will end with an error unless the edit is made.
  std::string_view rule = {};
};

}  // namespace stepcast
