#include "tools/preload/overlays.h"

#include "tools/preload/kernel.h"
#include "tools/preload/protocol.h"
#include "tools/preload/readers.h"
#include "tools/preload/settings.h"

namespace stepcast::preload {
namespace {

/// Returns the path of an empty file that exists once the command has written to the user's file.
Path mark_of(const struct stat& facts) {
  return scratch_file_for("written", facts.st_dev, facts.st_ino);
}

}  // namespace

// The errno values below can come from the overlay mounts that isolate the command's writes. They
// occur when the command writes to a folder without an overlay, moves a file between overlays,
// renames a folder, changes an overlay's mount point, or changes a file whose owner or group is not
// mapped in the user namespace.
void note_refusal(int folder, const char* path) {
  const bool may_be_the_overlays = errno == EROFS || errno == EXDEV || errno == EOVERFLOW ||
                                   errno == EACCES || errno == EBUSY || errno == EIO;
  const bool is_device = below(path, "/proc") || below(path, "/sys") ||
                         (below(path, "/dev") && !below(path, kSharedMemoryFolder));
  // Ignore __pycache__: Python tries to write it next to every module, and tolerates a failure.
  if (may_be_the_overlays && !is_device && std::strstr(path, "__pycache__") == nullptr)
    add_to_list(kRefusalsFile, folder, path);
}

void abandon_overlays(int folder, const char* path) {
  const KeepErrno kept;
  add_to_list(kRefusalsFile, folder, path);
  timespec remaining{.tv_sec = 10, .tv_nsec = 0};
  while (kernel::call(SYS_nanosleep, &remaining, &remaining) != 0 && errno == EINTR) continue;
}

bool precedes_command(const timespec& time) {
  // stepcast creates the lock file just before it starts the command, and nothing writes to it.
  struct stat lock {};
  if (kernel::lstat(Path(settings().scratch, kLockFile).text(), lock) != 0) return false;
  const timespec& start = lock.st_mtim;
  return time.tv_sec != start.tv_sec ? time.tv_sec < start.tv_sec : time.tv_nsec < start.tv_nsec;
}

void check_hard_links(int folder, const char* path, const struct stat& facts) {
  const KeepErrno kept;
  if (facts.st_nlink > 1 && kernel::access(mark_of(facts).text(), F_OK) == 0 &&
      precedes_command(facts.st_ctim))
    abandon_overlays(folder, path);
}

void note_written(int file, const struct stat& before) {
  const KeepErrno kept;
  // The overlay's copy of a file has a new ctime, so only the first write passes this test.
  if (!precedes_command(before.st_ctim)) return;
  struct stat after {};
  if (before.st_nlink > 1 && kernel::call(SYS_fstat, file, &after) == 0 && after.st_nlink == 1)
    kernel::call(SYS_mknodat, AT_FDCWD, mark_of(before).text(), S_IFREG | S_IRUSR, 0);
  if (Path path; before.st_size > 0 && kernel::path_of(file, path)) move_mappings(path, path);
}

}  // namespace stepcast::preload
