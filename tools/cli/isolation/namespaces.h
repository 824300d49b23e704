// Moves the calling process into a private mount or network namespace. All functions throw
// std::system_error on failure, in which case the process must exit.
#pragma once

#include <filesystem>
#include <stdexcept>
#include <vector>

#include "tools/cli/isolation/scratch.h"

namespace stepcast::cli {

/// Reports that a folder which scripts usually write to cannot get an overlay, because of a mount
/// below it. The message names both.
struct MountInTheWay : std::runtime_error {
  MountInTheWay(const std::filesystem::path& mount, const std::filesystem::path& folder)
      : std::runtime_error(mount.string() + " is mounted below " + folder.string()) {}
};

/// Enters a mount namespace in which every file system is read-only, except for `scratch`, /dev,
/// /proc and /sys. The process must be single-threaded.
///
/// If `has_overlays` is set, the folders that scripts usually write to get an overlay that stores
/// its changes in `scratch`, and these folders are returned. If `follows_new_mounts` is set, file
/// systems that an automounter mounts later also appear in the namespace, and are writable.
/// Throws MountInTheWay only if namespaces are available, so that read-only mounts would work.
std::vector<std::filesystem::path> enter_read_only_mounts(const Scratch& scratch, bool has_overlays,
                                                          bool follows_new_mounts);

/// Enters a network namespace that has only a loopback device. enter_read_only_mounts() must be
/// called first.
void close_network();

}  // namespace stepcast::cli
