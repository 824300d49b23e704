// The environment variables of protocol.h, saved at process start because the program may change
// them later.
#pragma once

namespace stepcast::preload {

/// The values of the library's environment variables; an unset variable gives an empty string.
struct Settings {
  static constexpr int kVariables = 6;

  const char *scratch, *cache, *changes, *shared_memory_changes, *recorder;
  /// Each variable that is set, as "NAME=VALUE"; the remaining elements are null.
  const char* variables[kVariables];
};

const Settings& settings();

/// Returns whether this library redirects writes. If not, overlay mounts protect the user's files.
inline bool redirects() { return settings().changes[0] != 0; }

/// Appends the absolute form of `path` to the file `list` of the scratch folder. Keeps errno.
void add_to_list(const char* list, int folder, const char* path);

}  // namespace stepcast::preload
