// When the command first changes a user's file, the file is copied. These functions move the
// calling process's earlier readers from the original to the copy, so that they see the change.
#pragma once

#include <sys/stat.h>

#include "tools/preload/path.h"

namespace stepcast::preload {

/// Reopens each read-only descriptor of the file with the status `original` on `copy`. The
/// descriptor keeps its number, offset and flock() lock.
void move_descriptors(const struct stat& original, const Path& copy);

/// Replaces each shared mapping of the file `original` with a mapping of `copy`.
void move_mappings(const Path& original, const Path& copy);

}  // namespace stepcast::preload
