// Raw system calls for the preload library's own use. It cannot use the C library's functions,
// because those calls would re-enter its wrappers.
#pragma once

#include <fcntl.h>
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

namespace kernel {

template <class... Arguments>
int call(long number, Arguments... arguments) {
  return static_cast<int>(syscall(number, arguments...));
}

/// A tag on the library's own system calls, which the seccomp filter in direct_calls.cpp lets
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
  Path link("/proc/self/fd/");
  if (read_link(link.append_number(static_cast<unsigned>(descriptor)).text(), path)) return true;
  errno = EBADF;
  return false;
}

/// Closes a descriptor at the end of its scope.
class File {
 public:
  File(const char* path, int flags, mode_t mode = 0) : number_(open(path, flags, mode)) {}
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

}  // namespace kernel
}  // namespace stepcast::preload
