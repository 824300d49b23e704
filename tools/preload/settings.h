// The environment variables of protocol.h, saved at process start because the program may change
// them later.
#pragma once

#include "tools/preload/path.h"

namespace stepcast::preload {

/// The values of the library's environment variables; an unset variable gives an empty string.
struct Settings {
  static constexpr int kVariables = 7;

  const char *scratch, *cache, *changes, *shared_memory_changes, *recorder, *groups;
  /// Each variable that is set, as "NAME=VALUE"; the remaining elements are null.
  const char* variables[kVariables];
};

const Settings& settings();

/// Returns whether this library must redirect the program's file writes to protect the user's
/// files. If false, overlay mounts provide that protection.
inline bool redirects() { return settings().changes[0] != 0; }

/// Returns whether the program is isolated by overlay mounts.
inline bool has_overlays() { return !redirects() && settings().scratch[0] != 0; }

/// Returns the path KIND-FIRST-SECOND in the scratch folder. The numbers are usually the device and
/// inode of a file about which the library stores a fact.
Path scratch_file_for(const char* kind, unsigned long first, unsigned long second);

/// Appends `path`, made absolute, to the file named `list` in the scratch folder. A relative path
/// is resolved against the directory descriptor `folder`. Preserves errno.
void add_to_list(const char* list, int folder, const char* path);

}  // namespace stepcast::preload
