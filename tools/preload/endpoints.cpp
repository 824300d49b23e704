#include "tools/preload/endpoints.h"

#include <linux/magic.h>
#include <sys/statfs.h>

#include <cstdlib>

#include "tools/preload/broker_messages.h"
#include "tools/preload/overlays.h"
#include "tools/preload/protocol.h"
#include "tools/preload/settings.h"

namespace stepcast::preload {
namespace {

/// Returns the descriptor that the broker has opened, or -1. If the broker waits for the reader of
/// a FIFO, a signal ends that wait as it would end a blocking open().
int ask_broker(const Path& original, int flags) {
  // The path of the broker's socket may be too long for an address, unlike a link to it.
  const kernel::File broker(Path(settings().scratch, kBrokerFile).text(), O_PATH);
  const kernel::File sender(kernel::call(SYS_socket, AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  int ends[2];
  if (!broker.is_open() || !sender.is_open() ||
      kernel::call(SYS_socketpair, AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
    return -1;
  const kernel::File replies(ends[0]);
  BrokerMessage message{.number = flags, .path = original, .descriptor = ends[1]};
  sockaddr_un address = unix_address(link_to(broker.number()));
  if (const kernel::File sent(ends[1]); !send_message(sender.number(), message, &address))
    return -1;
  while (!receive_message(replies.number(), message))
    if (errno != EINTR || (flags & (O_PATH | O_NONBLOCK | O_RDWR)) == 0) return -1;
  if (message.descriptor >= 0) return message.descriptor;
  return failure(message.number != 0 ? message.number : EMFILE);
}

/// Returns whether the open file `file` is an endpoint that existed before the command, and that an
/// overlay separates from its peer.
bool is_cut_off(int file) {
  struct statfs system {};
  struct statx facts {};
  if (kernel::call(SYS_fstatfs, file, &system) != 0 || system.f_type != OVERLAYFS_SUPER_MAGIC ||
      kernel::call(SYS_statx, file, "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, &facts) !=
          0)
    return false;
  // Prefer the time of creation, because each write to a FIFO advances its other times.
  const statx_timestamp time =
      (facts.stx_mask & STATX_BTIME) != 0 ? facts.stx_btime : facts.stx_ctime;
  return is_endpoint(facts.stx_mode) && precedes_command({time.tv_sec, time.tv_nsec});
}

/// Finds the path that a thread of another process is opening, in a form that is valid in this
/// process. `task` is the thread's folder in /proc. Returns false if the thread is not waiting in
/// such a call.
bool path_being_opened(const char* task, Path& path) {
  // The file has the form "NUMBER ARGUMENT ...", with hexadecimal arguments.
  char call[256] = {};
  const kernel::File state(Path(task, "syscall").text(), O_RDONLY);
  if (kernel::call(SYS_read, state.number(), call, sizeof call - 1) <= 0) return false;
  char* rest = call;
  const long number = std::strtol(call, &rest, 10);
  bool opens = number == SYS_openat;
  const int folder = opens ? static_cast<int>(std::strtoul(rest, &rest, 16)) : AT_FDCWD;
#ifdef SYS_open
  opens = opens || number == SYS_open;
#endif
  Path given;
  if (!opens || !kernel::read_string(task, std::strtoul(rest, &rest, 16), given) ||
      below(given.text(), "/proc") || below(given.text(), "/dev/fd"))
    return false;
  path.assign(task);
  if (given.text()[0] == '/')
    path.append("/root");
  else if (folder == AT_FDCWD)
    path.append("/cwd");
  else
    path.append("/fd/").append_number(static_cast<unsigned>(folder));
  path.append("/").append(given.text());
  return true;
}

}  // namespace

int open_endpoint(const Path& original, int flags) {
  flags &= O_ACCMODE | O_NONBLOCK | O_CLOEXEC | O_PATH;
  if ((flags & O_ACCMODE) == O_RDONLY) {
    // Nothing denies reading, so this process waits for the writer itself.
    const kernel::File found(ask_broker(original, O_PATH));
    if (!found.is_open()) return -1;
    return kernel::call(SYS_openat, AT_FDCWD, link_to(found.number()).text(), flags);
  }
  const int file = ask_broker(original, flags);
  if (file >= 0 && (flags & O_CLOEXEC) == 0) kernel::call(SYS_fcntl, file, F_SETFD, 0);
  return file;
}

bool find_users_endpoint(int folder, const char* path, bool follows_link, Path& original) {
  if (!has_overlays() || path == nullptr) return false;
  const KeepErrno kept;
  struct stat shown {};
  if (kernel::call(SYS_newfstatat, folder, path, &shown, follows_link ? 0 : AT_SYMLINK_NOFOLLOW) !=
          0 ||
      !is_endpoint(shown.st_mode))
    return false;
  const kernel::File file(kernel::call(SYS_openat, folder, path, O_PATH | O_CLOEXEC));
  if (!kernel::path_of(file.number(), original) || original.text()[0] != '/' ||
      below(original.text(), settings().scratch))
    return false;
  // An overlay keeps the inode number of the user's file, except that it may set the highest bits.
  const kernel::File users(ask_broker(original, O_PATH));
  if (struct stat facts{};
      users.is_open() && kernel::call(SYS_fstat, users.number(), &facts) == 0 &&
      static_cast<unsigned>(facts.st_ino) == static_cast<unsigned>(shown.st_ino))
    return true;
  // The broker does not find an endpoint whose folder the command has renamed.
  if (is_cut_off(file.number())) abandon_overlays(folder, path);
  return false;
}

/// Starts the fallback if the thread whose folder in /proc is `task` waits for a FIFO that an
/// overlay separates from its peer. That happens to a program which bypasses the C library.
/// stepcast's supervisor calls this function from outside the isolation.
extern "C" [[gnu::visibility("default")]] void stepcast_check_waiting_thread(const char* task) {
  Path path;
  if (!path_being_opened(task, path)) return;
  const kernel::File file(path.text(), O_PATH);
  if (is_cut_off(file.number()) && kernel::path_of(file.number(), path))
    add_to_list(kRefusalsFile, AT_FDCWD, path.text());
}

}  // namespace stepcast::preload
