// Emulates chown() to the user's supplementary groups. A user namespace maps only the primary
// group, so the kernel rejects the others. The new group is stored in the scratch folder instead,
// and stat() reports it.
#pragma once

#include <sys/types.h>

#include "tools/preload/settings.h"

namespace stepcast::preload {

inline bool has_unmapped_groups() { return settings().groups[0] != 0; }

/// Returns whether the user may give a file to `group`, although the kernel rejects it.
bool is_unmapped_group(gid_t group);

/// Makes stat() report `group` for a file. The other arguments are those of fstatat().
void store_group(int folder, const char* path, int flags, gid_t group);

/// Replaces `group` if store_group() has been called for the file with this device and inode. The
/// first three arguments name the file's real location, as those of fstatat() do.
void apply_stored_group(int folder, const char* path, int flags, dev_t device, ino_t inode,
                        gid_t& group);

}  // namespace stepcast::preload
