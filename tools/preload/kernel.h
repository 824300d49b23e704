// Raw system calls for the preload library's own use. It cannot use the C library's functions,
// because those calls would re-enter its wrappers.
#pragma once

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

#include "tools/preload/path.h"

static_assert(sizeof(long) == 8, "the functions with and without the suffix 64 must be the same");

namespace stepcast::preload {

/// Sets errno and returns -1.
inline int failure(int number) {
  errno = number;
  return -1;
}

/// Restores errno at the end of its scope.
class KeepErrno {
 public:
  KeepErrno() = default;
  ~KeepErrno() { errno = number_; }
  KeepErrno(const KeepErrno&) = delete;

 private:
  int number_ = errno;
};

/// Returns the link in /proc that leads to the open file `descriptor`.
inline Path link_to(int descriptor) {
  return Path("/proc/self/fd/").append_number(static_cast<unsigned>(descriptor));
}

namespace kernel {

template <class... Arguments>
int call(long number, Arguments... arguments) {
  return static_cast<int>(syscall(number, arguments...));
}

/// A tag on the library's own system calls, which the seccomp filter of direct_calls.h lets
/// through. own() stores the tag in the upper 32 bits of the first argument. That argument is a
/// file descriptor, so the kernel ignores those bits.
inline constexpr unsigned kOwnCall = 0x73746570;
inline long own(int folder) {
  return static_cast<long>(kOwnCall) << 32 | static_cast<unsigned>(folder);
}

inline int open(const char* path, int flags, mode_t mode = 0) {
  return call(SYS_openat, AT_FDCWD, path, flags | O_CLOEXEC, mode);
}
inline int lstat(const char* path, struct stat& facts, int folder = AT_FDCWD) {
  return call(SYS_newfstatat, folder, path, &facts, AT_SYMLINK_NOFOLLOW);
}
inline int unlink(const char* path, int flags = 0, int folder = AT_FDCWD) {
  return call(SYS_unlinkat, own(folder), path, flags);
}
inline int mkdir(const char* path, mode_t mode) { return call(SYS_mkdirat, AT_FDCWD, path, mode); }
inline int symlink(const char* target, const char* path) {
  return call(SYS_symlinkat, target, AT_FDCWD, path);
}
inline int rename(const char* from, const char* to) {
  return call(SYS_renameat, own(AT_FDCWD), from, AT_FDCWD, to);
}
inline int chmod(const char* path, mode_t mode) { return call(SYS_fchmodat, AT_FDCWD, path, mode); }
inline int access(const char* path, int mode) { return call(SYS_faccessat, AT_FDCWD, path, mode); }

/// Reads the target of the symbolic link `path`. On failure, returns false and empties `target`.
inline bool read_link(const char* path, Path& target, int folder = AT_FDCWD) {
  const int size = call(SYS_readlinkat, folder, path, target.buffer(), PATH_MAX);
  target.resize(size < 0 ? 0 : static_cast<std::size_t>(size));
  return size >= 0;
}

/// Finds the real path of a descriptor, or of the working folder for AT_FDCWD.
inline bool path_of(int descriptor, Path& path) {
  if (descriptor == AT_FDCWD) {
    const int size = call(SYS_getcwd, path.buffer(), PATH_MAX);
    path.resize(size < 1 ? 0 : static_cast<std::size_t>(size) - 1);
    return size >= 1;
  }
  if (read_link(link_to(descriptor).text(), path)) return true;
  errno = EBADF;
  return false;
}

/// Closes a descriptor at the end of its scope.
class File {
 public:
  File(const char* path, int flags, mode_t mode = 0) : number_(open(path, flags, mode)) {}
  explicit File(int number) : number_(number) {}
  ~File() {
    const KeepErrno kept;
    if (is_open()) call(SYS_close, number_);
  }
  File(const File&) = delete;

  bool is_open() const { return number_ >= 0; }
  int number() const { return number_; }

 private:
  int number_;
};

/// Reads the null-terminated string at `offset` in `file`. Returns false if it is empty or cannot
/// be read.
inline bool read_string(const File& file, unsigned long offset, Path& text) {
  const int size = call(SYS_pread64, file.number(), text.buffer(), std::size_t{PATH_MAX}, offset);
  return !text.resize(size <= 0 ? 0 : strnlen(text.buffer(), static_cast<std::size_t>(size)))
              .empty();
}

/// Reads a string from the memory of the process or thread whose folder in /proc is `process`.
inline bool read_string(const char* process, unsigned long address, Path& text) {
  return read_string(File(Path(process, "mem").text(), O_RDONLY), address, text);
}

/// Returns the lock that `descriptor` holds through flock(): LOCK_EX, LOCK_SH, or 0 for none.
inline int lock_of(int descriptor) {
  const File file(
      Path("/proc/self/fdinfo/").append_number(static_cast<unsigned>(descriptor)).text(), O_RDONLY);
  Path facts;
  const char* const lock =
      read_string(file, 0, facts) ? std::strstr(facts.text(), "FLOCK") : nullptr;
  if (lock == nullptr) return 0;
  return std::strstr(lock, "WRITE") != nullptr ? LOCK_EX : LOCK_SH;
}

}  // namespace kernel
}  // namespace stepcast::preload
