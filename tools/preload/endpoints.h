// Access to endpoints: the FIFOs and Unix sockets through which the command talks to programs
// outside the isolation. An overlay shows each endpoint as a separate inode without a peer, and
// Landlock denies writing to a FIFO. stepcast's broker therefore opens them (broker_messages.h).
//
// The caller of these functions must not hold a ChangeLock, since the broker may be waiting for it.
#pragma once

#include <sys/stat.h>

#include "tools/preload/path.h"

namespace stepcast::preload {

inline bool is_endpoint(mode_t mode) { return S_ISFIFO(mode) || S_ISSOCK(mode); }

/// Works like open() for the user's endpoint at the absolute path `original`. A socket needs
/// O_PATH.
int open_endpoint(const Path& original, int flags);

/// Returns whether overlays are in use and `path` is an endpoint of the user's, rather than one
/// that the command has created. If so, stores its absolute path in `original`. Preserves errno.
bool find_users_endpoint(int folder, const char* path, bool follows_link, Path& original);

}  // namespace stepcast::preload
