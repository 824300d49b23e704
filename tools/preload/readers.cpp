#include "tools/preload/readers.h"

#include <sys/mman.h>

#include <cstdlib>

#include "tools/preload/copies.h"

namespace stepcast::preload {
namespace {

/// Calls `visit` with each line of the file `path`. Long lines are cut off.
template <class Visit>
void for_each_line(const char* path, const Visit& visit) {
  const kernel::File file(path, O_RDONLY);
  Path line;
  char bytes[4096];
  for (int size = 0; (size = kernel::call(SYS_read, file.number(), bytes, sizeof bytes)) > 0;)
    for (const char *start = bytes, *const end = bytes + size; start < end;) {
      const auto* const stop = static_cast<const char*>(std::memchr(start, '\n', end - start));
      line.append(start, (stop == nullptr ? end : stop) - start);
      if (stop == nullptr) break;
      visit(line.text());
      line.resize(0);
      start = stop + 1;
    }
}

void move_descriptor(int number, int flags, const Path& copy) {
  const kernel::File file(copy.text(), flags & O_NONBLOCK);
  if (!file.is_open()) return;
  if (const int lock = kernel::lock_of(number))
    kernel::call(SYS_flock, file.number(), lock | LOCK_NB);
  syscall(SYS_lseek, file.number(), syscall(SYS_lseek, number, 0L, SEEK_CUR), SEEK_SET);
  const bool closes_on_exec = (kernel::call(SYS_fcntl, number, F_GETFD) & FD_CLOEXEC) != 0;
  kernel::call(SYS_dup3, file.number(), number, closes_on_exec ? O_CLOEXEC : 0);
}

}  // namespace

void move_descriptors(const struct stat& original, const Path& copy) {
  const KeepErrno kept;
  for_all_names("/proc/self/fd", [&](int, const char* name) {
    const int number = std::atoi(name);
    if (struct stat facts{}; kernel::call(SYS_fstat, number, &facts) != 0 ||
                             facts.st_dev != original.st_dev || facts.st_ino != original.st_ino)
      return true;
    const int flags = kernel::call(SYS_fcntl, number, F_GETFL);
    if ((flags & (O_ACCMODE | O_PATH)) == O_RDONLY) move_descriptor(number, flags, copy);
    return true;
  });
}

void move_mappings(const Path& original, const Path& copy) {
  const KeepErrno kept;
  // A line has the form "START-END rwxs OFFSET DEVICE INODE PATH", where "s" means shared.
  for_each_line("/proc/self/maps", [&](const char* line) {
    const char* const path = std::strchr(line, '/');
    if (path == nullptr || !(original == path)) return;
    char* rest = nullptr;
    const unsigned long start = std::strtoul(line, &rest, 16);
    const unsigned long end = std::strtoul(rest + 1, &rest, 16);
    const char* const mode = rest + 1;
    if (mode[1] == 'w' || mode[3] != 's') return;
    const kernel::File file(copy.text(), O_RDONLY);
    const int protection = (mode[0] == 'r' ? PROT_READ : 0) | (mode[2] == 'x' ? PROT_EXEC : 0);
    if (file.is_open())
      syscall(SYS_mmap, start, end - start, protection, MAP_SHARED | MAP_FIXED, file.number(),
              std::strtoul(mode + 4, nullptr, 16));
  });
}

}  // namespace stepcast::preload
