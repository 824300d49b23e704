#include "sim/base/file_pieces.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "sim/base/error.h"
#include "sim/base/input_guard.h"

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

/// Gives the temporary `file` the mode and group of `target`, or the default mode for new files if
/// `target` does not exist. This is needed because mkostemp() creates files that only their owner
/// can access. Returns false on failure, with errno set.
bool set_permissions(const Descriptor& file, const std::string& target) {
  if (struct stat old{}; ::stat(target.c_str(), &old) == 0) {
    // fchown() fails if the user is not in the old file's group. The new file then has a different
    // group, so limit its group permissions to the old file's permissions for "others".
    const bool keeps_group = ::fchown(file.number(), static_cast<uid_t>(-1), old.st_gid) == 0;
    const mode_t allowed = keeps_group ? 0777 : 0707 | (old.st_mode & 07) << 3;
    return ::fchmod(file.number(), old.st_mode & allowed) == 0;
  }
  const mode_t mask = ::umask(0);
  ::umask(mask);
  return ::fchmod(file.number(), 0666 & ~mask) == 0;
}

/// Syncs the folder that contains `path`, which makes a rename durable. A failure is ignored,
/// because the rename has already taken effect.
void sync_folder_of(const std::string& path) {
  const std::string folder = std::filesystem::path(path).parent_path().string();
  const Descriptor file(
      ::open(folder.empty() ? "." : folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (file.is_open()) ::fsync(file.number());
}

/// Returns the path that the temporary file will be renamed to. Returns "" for a device or pipe,
/// which must be written in place because a rename would replace the device node itself.
std::string target_of(const std::string& path) {
  require_not_an_input(path);
  std::error_code ignored;
  const std::filesystem::file_status status = std::filesystem::status(path, ignored);
  if (std::filesystem::is_directory(status)) fail(path, "cannot write: this is a folder");
  if (!std::filesystem::exists(status)) return path;
  if (!std::filesystem::is_regular_file(status)) return {};
  const std::filesystem::path target = std::filesystem::canonical(path, ignored);
  return target.empty() ? path : target.string();
}

/// Creates a temporary file next to `target`, stores its path in `temporary`, and returns its
/// descriptor.
int open_beside(const std::string& target, std::string& temporary) {
  temporary = target + ".XXXXXX";
  return ::mkostemp(temporary.data(), O_CLOEXEC);
}

}  // namespace

bool Descriptor::close() { return number_ < 0 || ::close(std::exchange(number_, -1)) == 0; }

ReplacingFile::ReplacingFile(const std::string& path)
    : path_(path),
      target_(target_of(path)),
      file_(target_.empty() ? ::open(path.c_str(), O_WRONLY | O_CLOEXEC)
                            : open_beside(target_, temporary_)) {
  if (file_.is_open()) return;
  const int number = errno;
  fail(path_, target_.empty() ? "cannot write" : "cannot create", number);
}

ReplacingFile::~ReplacingFile() {
  if (!temporary_.empty()) ::unlink(temporary_.c_str());
}

void ReplacingFile::write(std::string_view bytes) {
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
  if (!target_.empty()) {
    if (!set_permissions(file_, target_)) fail(path_, "cannot write", errno);
    if (::fsync(file_.number()) != 0) fail(path_, "cannot write", errno);
  }
  if (!file_.close()) fail(path_, "cannot write", errno);
  if (target_.empty()) return;
  if (::rename(temporary_.c_str(), target_.c_str()) != 0) fail(path_, "cannot replace", errno);
  temporary_.clear();
  sync_folder_of(target_);
}

/// Opens with O_NONBLOCK so that a named pipe is rejected below, instead of blocking until a writer
/// connects.
RegularFile::RegularFile(const std::string& path)
    : path_(path), file_(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC)) {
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
