#include "tools/preload/copies.h"

namespace stepcast::preload {
namespace {

bool copy_data(const Path& from, int to, off_t size) {
  const kernel::File source(from.text(), O_RDONLY);
  if (!source.is_open()) return false;
  for (off_t at = 0; at < size;) {
    const off_t data = syscall(SYS_lseek, source.number(), at, SEEK_DATA);
    if (data < 0 && errno == ENXIO) break;
    // If the file system cannot report the holes of a sparse file, copy all bytes.
    const off_t end = data < 0 ? size : syscall(SYS_lseek, source.number(), data, SEEK_HOLE);
    at = data < 0 ? at : data;
    if (end < 0 || syscall(SYS_lseek, to, at, SEEK_SET) < 0) return false;
    while (at < end) {
      const long sent = syscall(SYS_sendfile, to, source.number(), &at, end - at);
      if (sent <= 0) return sent == 0;
    }
  }
  return kernel::call(SYS_ftruncate, to, size) == 0;
}

}  // namespace

bool copy_file(const Path& from, const Path& to, bool keeps_data) {
  struct stat facts {};
  if (kernel::lstat(from.text(), facts) != 0) return false;
  if (S_ISLNK(facts.st_mode)) {
    Path target;
    return kernel::read_link(from.text(), target) && kernel::symlink(target.text(), to.text()) == 0;
  }
  if (!S_ISREG(facts.st_mode))
    return kernel::call(SYS_mknodat, AT_FDCWD, to.text(), facts.st_mode, facts.st_rdev) == 0;
  const kernel::File copy(to.text(), O_WRONLY | O_CREAT | O_EXCL, S_IRUSR | S_IWUSR);
  if (!copy.is_open() || (keeps_data && !copy_data(from, copy.number(), facts.st_size)))
    return false;
  // If another user owns the original, set the owner's read and write bits on the copy. The current
  // user may have had access to the original through its group. They own the copy, however, so only
  // the owner's bits apply to them.
  const mode_t of_owner = facts.st_uid == geteuid() ? 0 : S_IRUSR | S_IWUSR;
  const timespec times[] = {facts.st_atim, facts.st_mtim};
  return kernel::call(SYS_fchmod, copy.number(), (facts.st_mode & 0777) | of_owner) == 0 &&
         kernel::call(SYS_utimensat, copy.number(), nullptr, times, 0) == 0;
}

bool copy_tree(const Path& from, const Path& to) {
  struct stat facts {};
  if (kernel::lstat(from.text(), facts) != 0) return false;
  if (!S_ISDIR(facts.st_mode)) return copy_file(from, to, true);
  return kernel::mkdir(to.text(), facts.st_mode | S_IRWXU) == 0 &&
         for_all_names(from.text(), [&](int, const char* name) {
           return copy_tree(Path(from.text(), name), Path(to.text(), name));
         });
}

bool remove_tree(const Path& path) {
  if (kernel::unlink(path.text()) == 0) return true;
  return errno == EISDIR &&
         for_all_names(
             path.text(),
             [&](int, const char* name) { return remove_tree(Path(path.text(), name)); }) &&
         kernel::unlink(path.text(), AT_REMOVEDIR) == 0;
}

}  // namespace stepcast::preload
