// Handles the cases in which overlay mounts behave differently from the user's file system.
#pragma once

#include <sys/stat.h>

#include <ctime>

namespace stepcast::preload {

/// Records a failed write to `path` if, judging by errno, stepcast's file isolation may have caused
/// the failure: either an overlay mount, or a read-only folder that has no overlay. stepcast then
/// restarts the command, and this preload library redirects the command's writes.
void note_refusal(int folder, const char* path);

/// Asks stepcast to restart the command without overlays, because a call on `path` would give a
/// wrong result. Waits a few seconds for stepcast to kill this process.
void abandon_overlays(int folder, const char* path);

/// Returns whether the timestamp of a file is earlier than the start of the command.
bool precedes_command(const timespec& time);

/// Must be called before the regular file `path`, with the status `facts`, is opened. An overlay
/// copies only one name of a file that has hard links. So if the command has written to another
/// name, this function abandons the overlays.
void check_hard_links(int folder, const char* path, const struct stat& facts);

/// Must be called after a regular file has been opened for writing as `file`. `before` is its
/// earlier status. If the overlay has just copied it, this process's mappings move to the copy.
void note_written(int file, const struct stat& before);

}  // namespace stepcast::preload
