// Gives the calling process private mounts, or a private network. All functions throw
// std::system_error, and the process must then be given up.
#pragma once

#include <filesystem>
#include <vector>

#include "tools/cli/isolation/scratch.h"

namespace stepcast::cli {

/// Enters a mount namespace in which every file system is read-only, but for `scratch`, /dev, /proc
/// and /sys. With `has_overlays`, the folders that a script usually writes get an overlay whose
/// changes go to `scratch`, and these folders are returned. With `follows_new_mounts`, what an
/// automounter adds later appears too, and is writable. The process must have one thread.
std::vector<std::filesystem::path> enter_read_only_mounts(const Scratch& scratch, bool has_overlays,
                                                          bool follows_new_mounts);

/// Enters a network namespace that has only a loopback device. Needs enter_read_only_mounts().
void close_network();

}  // namespace stepcast::cli
