#include "tools/cli/isolation/inherited_descriptors.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>

#include <algorithm>
#include <cstdlib>

#include "tools/cli/isolation/direct_calls.h"
#include "tools/cli/isolation/process_tree.h"
#include "tools/cli/isolation/system_call.h"
#include "tools/preload/kernel.h"

namespace stepcast::cli {
namespace {

/// A larger file is copied only if the command can both read and write it. This keeps a long log
/// from being copied in every capture.
constexpr off_t kMaxCopiedBytes = off_t{64} << 20;

bool is_same_file(const struct stat& first, const struct stat& second) {
  return first.st_dev == second.st_dev && first.st_ino == second.st_ino;
}

bool can_write(const InheritedDescriptor& inherited) {
  return (inherited.flags & O_ACCMODE) != O_RDONLY;
}
bool can_read(const InheritedDescriptor& inherited) {
  return (inherited.flags & O_ACCMODE) != O_WRONLY && (inherited.flags & O_PATH) == 0;
}

/// Returns whether two descriptors seem to share their offset, as after `3>log 4>&3`.
bool are_duplicates(const InheritedDescriptor& first, const InheritedDescriptor& second) {
  return is_same_file(first.facts, second.facts) && first.flags == second.flags &&
         first.offset == second.offset && (can_write(first) || S_ISFIFO(first.facts.st_mode));
}

/// Opens `path` as the command sees it. The result is closed on failure.
Descriptor open_isolated(const std::string& path, int flags) {
  const auto function = library_function<int(const char*, int)>("stepcast_open_isolated");
  return Descriptor(function == nullptr ? -1 : function(path.c_str(), flags | O_CLOEXEC));
}

/// Opens the command's own version of the file, and makes sure that it is not the user's file.
Descriptor open_own_version(const InheritedDescriptor& inherited) {
  if (!open_isolated(inherited.path, O_WRONLY).is_open()) return Descriptor(-1);
  Descriptor file = open_isolated(inherited.path, inherited.flags);
  struct stat facts {};
  if (fstat(file.number(), &facts) != 0 || is_same_file(facts, inherited.facts)) file.close();
  return file;
}

/// Returns a nameless file of the same size, with the same contents if the command can read them.
Descriptor nameless_copy(const InheritedDescriptor& inherited,
                         const std::filesystem::path& scratch) {
  const std::string action =
      "cannot copy the file of descriptor " + std::to_string(inherited.number);
  std::string path = scratch / "inherited-XXXXXX";
  const Descriptor copy(checked(mkostemp(path.data(), O_CLOEXEC), action));
  Descriptor file(checked(open(path.c_str(), inherited.flags | O_CLOEXEC), action));
  checked(preload::kernel::unlink(path.c_str()), action);
  const off_t size = inherited.facts.st_size;
  for (off_t at = 0; can_read(inherited) && at < size;)
    if (checked(sendfile(copy.number(), inherited.number, &at, size - at), action) == 0) break;
  checked(ftruncate(copy.number(), size), action);
  return file;
}

Descriptor replacement_of_file(const InheritedDescriptor& inherited,
                               const std::filesystem::path& scratch) {
  // A deleted file is no longer the user's. Reopening it only gives the command its own offset.
  if (inherited.facts.st_nlink == 0)
    return Descriptor(can_write(inherited) ? -1
                                           : open(preload::link_to(inherited.number).text(),
                                                  inherited.flags | O_CLOEXEC));
  const bool is_small = inherited.facts.st_size <= kMaxCopiedBytes;
  // A locked file needs a copy too, because stepcast's own descriptor keeps the original locked.
  const bool needs_copy = can_write(inherited) || (inherited.lock != 0 && is_small);
  Descriptor file(-1);
  if (!inherited.path.empty() && (is_small || can_read(inherited) || !needs_copy))
    file =
        needs_copy ? open_own_version(inherited) : open_isolated(inherited.path, inherited.flags);
  return file.is_open() ? std::move(file) : nameless_copy(inherited, scratch);
}

Descriptor null_device() {
  return Descriptor(checked(open("/dev/null", O_RDWR | O_CLOEXEC), "/dev/null"));
}

Descriptor replacement_of_folder(const InheritedDescriptor& inherited) {
  Descriptor folder = open_isolated(inherited.path, inherited.flags);
  return folder.is_open() ? std::move(folder) : null_device();
}

/// Returns a copy of a pipe whose writers have finished, without consuming the original's data.
Descriptor replacement_of_pipe(const InheritedDescriptor& inherited) {
  pollfd state{inherited.number, POLLIN, 0};
  int bytes = 0;
  if (can_write(inherited) || poll(&state, 1, 0) <= 0 || (state.revents & POLLHUP) == 0 ||
      ioctl(inherited.number, FIONREAD, &bytes) != 0)
    return Descriptor(-1);
  Pipe copy;
  fcntl(copy.writer.number(), F_SETPIPE_SZ, fcntl(inherited.number, F_GETPIPE_SZ));
  if (tee(inherited.number, copy.writer.number(), bytes, SPLICE_F_NONBLOCK) != bytes)
    return Descriptor(-1);
  return std::move(copy.reader);
}

/// Returns the descriptor that takes the place of `inherited`, or a closed one if it can stay.
Descriptor replacement_of(const InheritedDescriptor& inherited,
                          const std::filesystem::path& scratch, bool closes_peers) {
  const mode_t mode = inherited.facts.st_mode;
  if (closes_peers && (S_ISSOCK(mode) || S_ISFIFO(mode)) && can_write(inherited))
    return null_device();
  if (S_ISFIFO(mode)) return replacement_of_pipe(inherited);
  if (S_ISDIR(mode)) return replacement_of_folder(inherited);
  const bool is_of_kernel =
      inherited.path.starts_with("/proc/") || inherited.path.starts_with("/sys/");
  if (!S_ISREG(mode) || is_of_kernel) return Descriptor(-1);
  Descriptor file = replacement_of_file(inherited, scratch);
  lseek(file.number(), inherited.offset, SEEK_SET);
  if (inherited.lock != 0) flock(file.number(), inherited.lock | LOCK_NB);
  return file;
}

}  // namespace

std::vector<InheritedDescriptor> inherited_descriptors() {
  std::vector<InheritedDescriptor> found;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    const int number = std::stoi(entry.path().filename());
    if (number <= STDERR_FILENO || fcntl(number, F_GETFD) != 0) continue;
    InheritedDescriptor inherited{
        .number = number,
        .flags = fcntl(number, F_GETFL) & (O_ACCMODE | O_APPEND | O_NONBLOCK | O_PATH),
        .offset = lseek(number, 0, SEEK_CUR),
        .lock = preload::kernel::lock_of(number)};
    checked(fstat(number, &inherited.facts), entry.path());
    std::error_code failed;
    const std::string path = std::filesystem::read_symlink(entry.path(), failed);
    if (struct stat facts{};
        stat(path.c_str(), &facts) == 0 && is_same_file(facts, inherited.facts))
      inherited.path = path;
    found.push_back(std::move(inherited));
  }
  // Writers come first, so that a reader of the same file opens the copy.
  std::stable_partition(found.begin(), found.end(), can_write);
  return found;
}

void isolate_descriptors(const std::vector<InheritedDescriptor>& descriptors,
                         const std::filesystem::path& scratch, bool closes_peers) {
  std::vector<InheritedDescriptor> replaced;
  for (const InheritedDescriptor& inherited : descriptors) {
    const auto twin = std::ranges::find_if(replaced, [&](const InheritedDescriptor& other) {
      return are_duplicates(inherited, other);
    });
    const Descriptor replacement =
        twin != replaced.end()
            ? Descriptor(checked(dup(twin->number), "cannot duplicate a descriptor"))
            : replacement_of(inherited, scratch, closes_peers);
    if (!replacement.is_open()) continue;
    checked(dup2(replacement.number(), inherited.number), "cannot replace a descriptor");
    replaced.push_back(inherited);
  }
}

}  // namespace stepcast::cli
