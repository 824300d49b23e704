#include "sim/base/file_pieces.h"

#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <map>
#include <mutex>
#include <random>
#include <system_error>

#include "sim/base/error.h"
#include "sim/base/input/input_file.h"
#include "sim/base/input_guard.h"
#include "sim/base/output/output_path.h"
#include "sim/base/printed.h"
#include "sim/base/temporary_folder.h"

namespace stepcast {
namespace {

[[noreturn]] void fail(const std::string& path, std::string message) {
  throw Error(ErrorKind::kIo, {Problem{.file = path, .message = std::move(message)}});
}

/// Throws an I/O error for the failed operation `deed`. `number` is the value of errno, which the
/// caller must read before another call can change it.
[[noreturn]] void fail(const std::string& path, const std::string& deed, int number) {
  fail(path, deed + ": " + std::generic_category().message(number));
}

/// A file is synced whenever this many bytes have been written, which takes a disk roughly a
/// second. Syncing a large file only at the end could block for minutes.
constexpr std::uint64_t kSyncedAtOnce = std::uint64_t{128} << 20;

/// Gives the temporary `file` the owner, group, mode and access control list of `target`, if that
/// exists. Returns false if the user may not do so.
bool copy_permissions(const Descriptor& file, const std::string& target) {
  struct stat old {};
  if (::stat(target.c_str(), &old) != 0) return true;
  if (::fchown(file.number(), old.st_uid, old.st_gid) != 0) return false;
  constexpr const char* kAcl = "system.posix_acl_access";
  std::string acl(XATTR_SIZE_MAX, '\0');
  const ssize_t size = ::getxattr(target.c_str(), kAcl, acl.data(), acl.size());
  if (size > 0)
    return ::fsetxattr(file.number(), kAcl, acl.data(), static_cast<std::size_t>(size), 0) == 0;
  ::fremovexattr(file.number(), kAcl);  // The folder may have given the new file a default list.
  return ::fchmod(file.number(), old.st_mode & 0777) == 0;
}

/// Reserves the space for copy_in_place(), so that a full disk leaves `target` as it is. Returns
/// false on failure, with errno set.
bool reserve_in_place(const Descriptor& file, const std::string& target) {
  const Descriptor old(::open(target.c_str(), O_WRONLY | O_CLOEXEC));
  const off_t size = ::lseek(file.number(), 0, SEEK_END);
  return old.is_open() &&
         (size == 0 || ::fallocate(old.number(), FALLOC_FL_KEEP_SIZE, 0, size) == 0 ||
          errno == EOPNOTSUPP);
}

/// Copies `file` into the existing file `target`. Returns false on failure, with errno set.
bool copy_in_place(const Descriptor& file, const std::string& target) {
  Descriptor old(::open(target.c_str(), O_WRONLY | O_CLOEXEC));
  if (!old.is_open()) return false;
  const off_t size = ::lseek(file.number(), 0, SEEK_END);
  for (off_t done = 0; done < size;)
    if (::sendfile(old.number(), file.number(), &done, static_cast<std::size_t>(size - done)) <= 0)
      return false;
  return ::ftruncate(old.number(), size) == 0 && ::fsync(old.number()) == 0 && old.close();
}

std::atomic<int> signal_holders = 0, held_signal = 0;

/// Ends the process by the signal `number`: at once, or when the last holder is released.
void end_unless_held(int number) {
  held_signal = number;
  if (signal_holders > 0) return;
  held_signal = 0;
  std::signal(number, SIG_DFL);
  std::raise(number);
}

/// Adds a holder of the signals that would end the process. A signal mask would not do, since any
/// thread can receive them. Signals that the program handles or ignores stay as they are.
void hold_signals() {
  ++signal_holders;
  for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGXCPU})
    if (struct sigaction old{};
        ::sigaction(number, nullptr, &old) == 0 && old.sa_handler == SIG_DFL)
      std::signal(number, end_unless_held);
}

std::string temporary_name_beside(const std::string& target) {
  std::random_device random;
  return std::filesystem::path(target).replace_filename(
      printed(".stepcast-%08x%08x", random(), random()));
}

/// Creates a temporary file in the folder of `target`, and returns its descriptor. The file has no
/// name, so that even a killed process leaves nothing behind. Where the file system lacks that
/// feature, as NFS does, its name is stored in `temporary`, and signals are held.
int open_beside(const std::string& target, mode_t mode, std::string& temporary) {
  // The contents stay private until they have the permissions of the file that they replace.
  if (::access(target.c_str(), F_OK) == 0) mode = 0600;
  const std::string folder = std::filesystem::path(target).replace_filename(".");
  // An unnamed file can get a name only through /proc.
  if (::access("/proc/self/fd", F_OK) == 0)
    if (const int file = ::open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, mode); file >= 0)
      return file;
  hold_signals();
  temporary = temporary_name_beside(target);
  return ::open(temporary.c_str(), O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, mode);
}

}  // namespace

bool Descriptor::close() { return number_ < 0 || ::close(std::exchange(number_, -1)) == 0; }

ReplacingFile::ReplacingFile(const std::string& path, unsigned mode) : path_(path), file_(-1) {
  const OutputTarget target = writable_target(path);
  target_ = target.file;
  // A duplicate shares the descriptor's position, whereas opening its path would start at 0.
  file_ = Descriptor(target.descriptor ? ::fcntl(*target.descriptor, F_DUPFD_CLOEXEC, 0)
                     : target_.empty() ? ::open(path.c_str(), O_WRONLY | O_APPEND | O_CLOEXEC)
                                       : open_beside(target_, mode, temporary_));
  holds_signals_ = !temporary_.empty();
  if (file_.is_open()) return;
  const int number = errno;
  release();
  fail(path_, target_.empty() ? "cannot write" : "cannot create", number);
}

void ReplacingFile::write(std::string_view bytes) {
  if (held_signal != 0) fail(path_, "interrupted");
  while (!bytes.empty()) {
    const ssize_t count = ::write(file_.number(), bytes.data(), bytes.size());
    if (count < 0 && errno != EINTR) fail(path_, "cannot write", errno);
    if (count > 0) bytes.remove_prefix(static_cast<std::size_t>(count));
    if (count > 0) unsynced_ += static_cast<std::uint64_t>(count);
  }
  if (target_.empty() || unsynced_ < kSyncedAtOnce) return;
  if (::fdatasync(file_.number()) != 0) fail(path_, "cannot write", errno);
  unsynced_ = 0;
}

void ReplacingFile::commit() {
  sync();
  close_under_name();
  replace(/*keeps_old=*/false);
  finish();
}

void ReplacingFile::sync() {
  is_copied_ = !target_.empty() && !copy_permissions(file_, target_);
  if (!(target_.empty() ? file_.close()
        : is_copied_    ? reserve_in_place(file_, target_)
                        : ::fsync(file_.number()) == 0))
    fail(path_, "cannot write", errno);
}

void ReplacingFile::close_under_name() {
  if (held_signal != 0) fail(path_, "interrupted");
  if (!std::exchange(holds_signals_, true)) hold_signals();
  if (is_copied_ || !file_.is_open()) return;
  if (temporary_.empty()) {
    temporary_ = temporary_name_beside(target_);
    const std::string unnamed = "/proc/self/fd/" + std::to_string(file_.number());
    if (::linkat(AT_FDCWD, unnamed.c_str(), AT_FDCWD, temporary_.c_str(), AT_SYMLINK_FOLLOW) != 0)
      fail(path_, "cannot create", errno);
  }
  if (!file_.close()) fail(path_, "cannot write", errno);
}

void ReplacingFile::replace(bool keeps_old) {
  if (is_copied_ && !copy_in_place(file_, target_)) fail(path_, "cannot write", errno);
  if (is_copied_ || target_.empty()) return;
  const char *const from = temporary_.c_str(), *const to = target_.c_str();
  // Unlike a rename, an exchange would move a folder that has taken the name since the check.
  std::error_code failed;
  is_exchanged_ = keeps_old && std::filesystem::is_regular_file(target_, failed) &&
                  ::renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_EXCHANGE) == 0;
  if (is_exchanged_) return;
  const bool is_absent = ::access(to, F_OK) != 0;
  if (::rename(from, to) != 0) fail(path_, "cannot replace", errno);
  is_new_ = is_absent;
}

void ReplacingFile::restore() {
  if (is_new_) ::unlink(target_.c_str());
  // If this fails, the old contents must stay under the temporary name.
  if (is_exchanged_) ::rename(std::exchange(temporary_, "").c_str(), target_.c_str());
}

void ReplacingFile::finish() {
  release();
  if (target_.empty()) return;
  // Syncing the folder makes the rename durable. It has taken effect, so a failure is ignored.
  const std::string folder = std::filesystem::path(target_).replace_filename(".");
  ::fsync(Descriptor(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)).number());
}

void ReplacingFile::release() {
  if (!temporary_.empty()) ::unlink(std::exchange(temporary_, "").c_str());
  if (std::exchange(holds_signals_, false) && --signal_holders == 0 && held_signal != 0)
    end_unless_held(held_signal);
}

namespace {

std::mutex spool_mutex;
std::map<std::string, Descriptor> spooled_inputs;

std::string spooled_path_or(const std::string& path) {
  const std::scoped_lock lock(spool_mutex);
  const auto found = spooled_inputs.find(path);
  return found == spooled_inputs.end() ? path
                                       : "/proc/self/fd/" + std::to_string(found->second.number());
}

}  // namespace

bool spool_if_piped(const std::string& path) {
  const bool is_standard = path == "-" || path == "/dev/stdin";
  if (std::error_code failed; !is_standard && !std::filesystem::is_fifo(path, failed)) return false;
  if (spooled_path_or(path) != path) return true;
  if (is_standard) note_input("/dev/stdin");  // The shell may have redirected it from a file.
  const Descriptor source(is_standard ? ::dup(STDIN_FILENO)
                                      : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!source.is_open()) fail(path, "cannot open", errno);
  if (::isatty(source.number()) != 0) fail(path, "is a terminal; pipe the text in, or name a file");
  // The folder is removed at once, so an interrupt leaves nothing behind.
  Descriptor copy(::open(TemporaryFolder("pipe").file("input").c_str(),
                         O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR));
  std::string piece(kPieceOfStream, '\0');
  std::uint64_t total = 0;
  while (const ssize_t count = ::read(source.number(), piece.data(), piece.size())) {
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) fail(path, "cannot read", errno);
    const auto size = static_cast<std::size_t>(count);
    total += size;
    if (total > kMaxInputBytes || ::write(copy.number(), piece.data(), size) != count)
      fail(path, "piped text must fit into TMPDIR and into " +
                     std::to_string(kMaxInputBytes >> 30) + " GiB; save it to a file");
  }
  const std::scoped_lock lock(spool_mutex);
  spooled_inputs.emplace(path, std::move(copy));
  return true;
}

std::optional<FileVersion> version_of(const std::string& path) {
  using namespace std::chrono;
  constexpr unsigned kNeeded = STATX_TYPE | STATX_INO | STATX_SIZE | STATX_MTIME | STATX_CTIME;
  struct statx facts {};
  // Unlike stat(), this asks the server of a network file system, as opening the file would.
  if (::statx(AT_FDCWD, spooled_path_or(path).c_str(), AT_STATX_FORCE_SYNC, kNeeded, &facts) != 0 ||
      (facts.stx_mask & kNeeded) != kNeeded || !S_ISREG(facts.stx_mode) || facts.stx_size == 0)
    return std::nullopt;
  // Every write sets ctime, which no program can set back. Its resolution is a tick of the kernel's
  // clock, at most 10 ms, or up to 2 s on a file system that stores whole seconds.
  const statx_timestamp &changed = facts.stx_ctime, &modified = facts.stx_mtime;
  const milliseconds resolution(changed.tv_nsec != 0 ? 20 : 2020);
  const duration<double> since_epoch(static_cast<double>(changed.tv_sec) + changed.tv_nsec / 1e9);
  if (system_clock::now().time_since_epoch() < since_epoch + resolution) return std::nullopt;
  return FileVersion{.device = std::uint64_t{facts.stx_dev_major} << 32 | facts.stx_dev_minor,
                     .inode = facts.stx_ino,
                     .size = facts.stx_size,
                     .changed = {changed.tv_sec, changed.tv_nsec},
                     .modified = {modified.tv_sec, modified.tv_nsec}};
}

/// Opens with O_NONBLOCK so that a named pipe is rejected below, instead of blocking until a writer
/// connects.
RegularFile::RegularFile(const std::string& path)
    : path_(path), file_(::open(spooled_path_or(path).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC)) {
  if (!file_.is_open()) fail(path_, "cannot open", errno);
  struct stat facts {};
  if (::fstat(file_.number(), &facts) != 0) fail(path_, "cannot open", errno);
  if (!S_ISREG(facts.st_mode))
    fail(path_, "cannot read: this is a folder, pipe or device, not a regular file");
  note_input(path);
  size_ = static_cast<std::uint64_t>(facts.st_size);
}

void RegularFile::read(std::uint64_t offset, std::span<std::byte> bytes) const {
  while (!bytes.empty()) {
    const ssize_t count =
        ::pread(file_.number(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) fail(path_, "cannot read", errno);
    if (count == 0) fail(path_, "cannot read: the file was truncated while being read");
    offset += static_cast<std::uint64_t>(count);
    bytes = bytes.subspan(static_cast<std::size_t>(count));
  }
}

std::size_t RegularFile::read_next(std::span<std::byte> bytes) {
  while (true) {
    const ssize_t count = ::read(file_.number(), bytes.data(), bytes.size());
    if (count >= 0) return static_cast<std::size_t>(count);
    if (errno != EINTR) fail(path_, "cannot read", errno);
  }
}

}  // namespace stepcast
