// Wraps the functions that open files. Functions such as fopen() and mkstemp() need their own
// wrappers, because the C library's internal calls to open() cannot be intercepted.
#include <semaphore.h>
#include <sys/mman.h>
#include <sys/random.h>

#include <cstdarg>
#include <cstdio>
#include <cstdlib>

#include "tools/preload/calls.h"
#include "tools/preload/changes.h"
#include "tools/preload/endpoints.h"
#include "tools/preload/protocol.h"
#include "tools/preload/wrapping.h"

namespace stepcast::preload {
namespace {

void note_read(int folder, const char* path, int flags) {
  if ((flags & (O_WRONLY | O_TRUNC | O_EXCL | O_DIRECTORY | O_PATH)) == 0 &&
      !below(path, "/proc") && !below(path, "/sys"))
    add_to_list(kReadsFile, folder, path);
}

mode_t mode_in(int flags, va_list others) {
  return (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(others, mode_t) : 0;
}

int flags_of(const char* mode) {
  const std::size_t size = std::strcspn(mode, ",");
  const auto has = [&](char letter) { return std::memchr(mode, letter, size) != nullptr; };
  const int access = has('+') ? O_RDWR : mode[0] == 'r' ? O_RDONLY : O_WRONLY;
  const int start = mode[0] == 'w' ? O_CREAT | O_TRUNC : mode[0] == 'a' ? O_CREAT | O_APPEND : 0;
  return access | start | (has('x') ? O_EXCL : 0) | (has('e') ? O_CLOEXEC : 0);
}

/// Returns whether `path` is a FIFO, for a call that is about to open it.
bool is_fifo(const char* path) {
  const KeepErrno kept;
  struct stat facts {};
  return stat(path, &facts) == 0 && S_ISFIFO(facts.st_mode);
}

/// Calls `open`, which opens `path` with `flags` on the overlay mounts and returns a descriptor or
/// -1. Makes up for the ways in which an overlay differs from the user's file system.
template <class Open>
int open_in_overlay(int folder, const char* path, int flags, const Open& open) {
  const bool follows_link = (flags & O_NOFOLLOW) == 0;
  struct stat facts {};
  if (const KeepErrno kept; has_overlays() && (flags & (O_PATH | O_DIRECTORY | O_EXCL)) == 0)
    kernel::call(SYS_newfstatat, folder, path, &facts, follows_link ? 0 : AT_SYMLINK_NOFOLLOW);
  if (Path original;
      S_ISFIFO(facts.st_mode) && find_users_endpoint(folder, path, follows_link, original))
    return open_endpoint(original, flags);
  if (S_ISREG(facts.st_mode)) check_hard_links(folder, path, facts);
  const int file = open();
  if (file < 0 && changes_something(flags)) note_refusal(folder, path);
  if (file >= 0 && S_ISREG(facts.st_mode) && (flags & O_ACCMODE) != O_RDONLY)
    note_written(file, facts);
  return file;
}

/// Returns a stream for the descriptor `file`, which it takes over. The stream comes from
/// open(path, mode), since freopen() must reuse the caller's stream.
template <class Open>
FILE* stream_for(int file, const char* mode, const Open& open) {
  const kernel::File owned(file);
  if (!owned.is_open()) return nullptr;
  Path without_x;  // the mode without "x" (exclusive), since the file now exists
  for (const char* letter = mode; *letter != 0; ++letter)
    if (*letter != 'x') without_x.append(letter, 1);
  if (struct stat facts{}; kernel::call(SYS_fstat, file, &facts) != 0 || !S_ISFIFO(facts.st_mode))
    return open(link_to(file).text(), without_x.text());
  // A FIFO cannot be opened again: Landlock may deny that, and its peer may be gone by now.
  FILE* const stream = open("/dev/null", without_x.text());
  if (stream != nullptr) kernel::call(SYS_dup3, file, fileno(stream), flags_of(mode) & O_CLOEXEC);
  return stream;
}

/// Opens a stdio stream at the redirected location of `path`, by calling open(real path, mode).
template <class Open>
FILE* open_stream(const char* path, const char* mode, const Open& open) {
  if (path == nullptr) return open(path, mode);
  const int flags = flags_of(mode);
  FILE* stream = nullptr;
  if (redirects() ? changes_something(flags) : is_fifo(path))
    return stream_for(open_at(AT_FDCWD, path, flags | O_CLOEXEC, 0666), mode, open);
  if (redirects())
    stream = reading(AT_FDCWD, path, true, [&](int, const char* real) { return open(real, mode); });
  else
    open_in_overlay(AT_FDCWD, path, flags, [&] {
      stream = open(path, mode);
      return stream == nullptr ? -1 : fileno(stream);
    });
  if (stream != nullptr) note_read(AT_FDCWD, path, flags);
  return stream;
}

/// Replaces the "XXXXXX" before the suffix of `pattern` with random characters and calls `create`,
/// retrying while it fails with EEXIST. Returns the result of `create`.
template <class Create>
int with_unique_name(char* pattern, int suffix_size, const Create& create) {
  constexpr char kLetters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
  unsigned char random[6];
  const long start = static_cast<long>(std::strlen(pattern) - sizeof random) - suffix_size;
  if (suffix_size < 0 || start < 0 || !starts_with(pattern + start, "XXXXXX"))
    return failure(EINVAL);
  for (int attempt = 0; attempt < TMP_MAX; ++attempt) {
    if (getrandom(random, sizeof random, 0) < 0) return -1;
    for (std::size_t i = 0; i < sizeof random; ++i)
      pattern[start + i] = kLetters[random[i] % (sizeof kLetters - 1)];
    if (const int result = create(); result >= 0 || errno != EEXIST) return result;
  }
  return -1;
}

int open_unique(char* pattern, int suffix_size, int flags) {
  return with_unique_name(pattern, suffix_size, [&] {
    return open_at(AT_FDCWD, pattern, (flags & ~O_ACCMODE) | O_RDWR | O_CREAT | O_EXCL, 0600);
  });
}

Path shared_memory_path(const char* name) {
  return {kSharedMemoryFolder, name + std::strspn(name, "/")};
}

/// Returns the name under which the command's semaphore `name` is stored (kSemaphorePrefix).
Path own_semaphore(const char* name) {
  return Path(file_name(settings().shared_memory_changes)).append(name + std::strspn(name, "/"));
}

}  // namespace

int open_at(int folder, const char* path, int flags, mode_t mode) {
  const auto open = [&](int real_folder, const char* real) {
    return STEPCAST_NEXT(openat)(real_folder, real, flags, mode);
  };
  if (path == nullptr) return open(folder, path);
  int file = -1;
  if (!redirects())
    file = open_in_overlay(folder, path, flags, [&] { return open(folder, path); });
  else if (changes_something(flags))
    file = open_to_write(folder, path, flags, mode);
  else
    file = reading(folder, path, (flags & O_NOFOLLOW) == 0, open);
  if (file >= 0) note_read(folder, path, flags);
  return file;
}

/// Opens the existing file `path` as the command sees it. stepcast calls this function to replace
/// the descriptors that the command inherits, so a failure does not start the fallback.
extern "C" [[gnu::visibility("default")]] int stepcast_open_isolated(const char* path, int flags) {
  if (redirects() && changes_something(flags)) return open_to_write(AT_FDCWD, path, flags, 0);
  return reading(AT_FDCWD, path, true,
                 [&](int, const char* real) { return kernel::open(real, flags); });
}

STEPCAST_WRAP(int, open, (const char* path, int flags, ...)) {
  va_list others;
  va_start(others, flags);
  const mode_t mode = mode_in(flags, others);
  va_end(others);
  return open_at(AT_FDCWD, path, flags, mode);
}
STEPCAST_ALSO(open64, open);

STEPCAST_WRAP(int, openat, (int folder, const char* path, int flags, ...)) {
  va_list others;
  va_start(others, flags);
  const mode_t mode = mode_in(flags, others);
  va_end(others);
  return open_at(folder, path, flags, mode);
}
STEPCAST_ALSO(openat64, openat);

STEPCAST_WRAP(int, __open_2, (const char* path, int flags)) {
  return open_at(AT_FDCWD, path, flags, 0);
}
STEPCAST_ALSO(__open64_2, __open_2);

STEPCAST_WRAP(int, __openat_2, (int folder, const char* path, int flags)) {
  return open_at(folder, path, flags, 0);
}
STEPCAST_ALSO(__openat64_2, __openat_2);

STEPCAST_WRAP(int, creat, (const char* path, mode_t mode)) {
  return open_at(AT_FDCWD, path, O_WRONLY | O_CREAT | O_TRUNC, mode);
}
STEPCAST_ALSO(creat64, creat);

STEPCAST_WRAP(FILE*, fopen, (const char* path, const char* mode)) {
  return open_stream(path, mode, STEPCAST_NEXT(fopen));
}
STEPCAST_ALSO(fopen64, fopen);

STEPCAST_WRAP(FILE*, freopen, (const char* path, const char* mode, FILE* stream)) {
  Path same;  // Without a path, freopen() changes the mode of the same file.
  if (path == nullptr) path = (same = link_to(fileno(stream))).text();
  return open_stream(path, mode, [&](const char* real, const char* real_mode) {
    return STEPCAST_NEXT(freopen)(real, real_mode, stream);
  });
}
STEPCAST_ALSO(freopen64, freopen);

STEPCAST_WRAP(int, mkstemp, (char* pattern)) { return open_unique(pattern, 0, 0); }
STEPCAST_ALSO(mkstemp64, mkstemp);
STEPCAST_WRAP(int, mkostemp, (char* pattern, int flags)) { return open_unique(pattern, 0, flags); }
STEPCAST_ALSO(mkostemp64, mkostemp);
STEPCAST_WRAP(int, mkstemps, (char* pattern, int suffix)) {
  return open_unique(pattern, suffix, 0);
}
STEPCAST_ALSO(mkstemps64, mkstemps);
STEPCAST_WRAP(int, mkostemps, (char* pattern, int suffix, int flags)) {
  return open_unique(pattern, suffix, flags);
}
STEPCAST_ALSO(mkostemps64, mkostemps);

STEPCAST_WRAP(char*, mkdtemp, (char* pattern)) {
  return with_unique_name(pattern, 0, [&] { return mkdir(pattern, S_IRWXU); }) == 0 ? pattern
                                                                                    : nullptr;
}

STEPCAST_WRAP(FILE*, tmpfile, ()) {
  if (!redirects()) return STEPCAST_NEXT(tmpfile)();
  Path path(settings().scratch, "XXXXXX");
  const int file = open_unique(path.buffer(), 0, 0);
  kernel::unlink(path.text());
  return file < 0 ? nullptr : fdopen(file, "w+");
}
STEPCAST_ALSO(tmpfile64, tmpfile);

STEPCAST_WRAP(int, shm_open, (const char* name, int flags, mode_t mode)) {
  return open_at(AT_FDCWD, shared_memory_path(name).text(), flags | O_NOFOLLOW | O_CLOEXEC, mode);
}
STEPCAST_WRAP(int, shm_unlink, (const char* name)) {
  return unlink(shared_memory_path(name).text());
}

STEPCAST_WRAP(sem_t*, sem_open, (const char* name, int flags, ...)) {
  va_list others;
  va_start(others, flags);
  // On AArch64, mode_in() would get a copy of `others`, and not advance it.
  const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(others, mode_t) : 0;
  const unsigned value = (flags & O_CREAT) != 0 ? va_arg(others, unsigned) : 0;
  va_end(others);
  sem_t* const own = STEPCAST_NEXT(sem_open)(own_semaphore(name).text(), flags, mode, value);
  const bool may_be_users = own == SEM_FAILED && errno == ENOENT && (flags & O_CREAT) == 0;
  return may_be_users ? STEPCAST_NEXT(sem_open)(name, flags) : own;
}
STEPCAST_WRAP(int, sem_unlink, (const char* name)) {
  return STEPCAST_NEXT(sem_unlink)(own_semaphore(name).text());
}

}  // namespace stepcast::preload
