// The changes with which `explain --check` captures a script, and the patch that has some of them.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/apps/choose/advice/edit.h"
#include "sim/base/quantity.h"

namespace stepcast {

/// The codes of the errors with which a capture reports that the patched code computes other
/// numbers than the original, or that the edit could not be tested.
inline constexpr std::string_view kPatchDiffersCode = "patch_differs",
                                  kPatchNotComputedCode = "patch_not_computed";

/// Replaces `removed` lines of the user's file, from `line` on, by `text`.
struct PatchHunk {
  std::string file;  ///< an absolute path without symbolic links
  std::int64_t line = 0, removed = 0;
  std::string text;
};

/// All changes of a sequence of edits, relative to the user's files and command. Only those that
/// cannot change the training are offered to the user; the others are in `unoffered`.
struct ScriptPatch {
  std::vector<PatchHunk> hunks = {};  ///< in ascending order within each file
  /// Maps a file's name in the record to its name in `hunks`.
  std::map<std::string, std::string> paths = {};
  std::string diff = {};
  std::string folder = {};  ///< a folder in which `git apply` takes the diff
  /// The arguments and the environment variables to set, as names and values.
  std::vector<std::pair<std::string, std::string>> arguments = {}, variables = {};
  /// Once the diff is saved: its file, and the shell-quoted words of the command that applies it.
  std::string file = {};
  std::vector<std::string> apply_command = {};
  Seconds step_time = {};  ///< the step of the script with only the offered changes

  /// The changes that only a capture gets, in order to show their gain.
  struct Unoffered {
    std::vector<ScriptChange> in_memory;  ///< with the lines that the user's files have
    std::vector<std::pair<std::string, std::string>> arguments;
  } unoffered = {};

  /// What concerns only the last of the edits.
  struct LastEdit {
    /// If the edit rewrites a computation: `hunks` as JSON, with calls that make a capture compare
    /// both versions on real numbers. They have the same lines as `hunks`.
    std::string comparing_hunks;
    std::string flag;  ///< the script's own flag, if the capture sets it in place of the changes
    std::string own_switch;  ///< another setting of the script for this feature, and its file
    bool is_offered = false;
  } last = {};

  /// Returns the place in the user's file that `patched`, a place in the patched file, came from.
  SourceLocation original(SourceLocation patched) const;
};

/// What checking an edit needs from the machine on which the script was captured.
struct ScriptPatcher {
  /// Returns `earlier` with the changes of `edit`, whose lines are those of the patched script.
  /// Throws Error(kUnsupported), with the reason as a clause, if they cannot be made.
  std::function<ScriptPatch(const ScriptPatch& earlier, const Edit& edit)> add;
  /// Captures the patched script, and returns the path of its record. Throws Error(kUnsupported) if
  /// it does something that a capture does not support, and another Error if it fails.
  std::function<std::string(const ScriptPatch& patch)> capture;
  /// Writes the diff to a file called `name`, and sets `file` and `apply_command`.
  std::function<void(ScriptPatch& patch, const std::string& name)> save;
  /// Returns the paths of all patch files in the folder to which `save` writes.
  std::function<std::vector<std::string>()> saved_files;
};

}  // namespace stepcast
