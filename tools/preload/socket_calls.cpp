// Wraps the functions that take or return the address of a Unix socket.
//
// An address is limited to 108 bytes, so a redirected socket is bound to a short path in the
// scratch folder. Its entry in the redirected tree refers to that path, as it would for a renamed
// file (kMoved in view.h). A symbolic link beside the socket stores the path that the program has
// bound.
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <cstddef>

#include "tools/preload/broker_messages.h"
#include "tools/preload/calls.h"
#include "tools/preload/changes.h"
#include "tools/preload/endpoints.h"
#include "tools/preload/wrapping.h"

namespace stepcast::preload {
namespace {

constexpr socklen_t kPathOffset = offsetof(sockaddr_un, sun_path);
constexpr std::size_t kMaxPathBytes = sizeof(sockaddr_un) - kPathOffset - 1;
constexpr const char* kSocketPrefix = ".socket-";
constexpr const char* kNameSuffix = ".name";

/// Returns whether `address` names a Unix socket by a path. Abstract addresses do not.
bool has_path(const void* address, socklen_t size) {
  const auto* const local = static_cast<const sockaddr_un*>(address);
  return address != nullptr && size > kPathOffset && local->sun_family == AF_UNIX &&
         local->sun_path[0] != 0;
}

Path path_in(const void* address, socklen_t size) {
  const char* const text = static_cast<const sockaddr_un*>(address)->sun_path;
  return Path().append(
      text, strnlen(text, std::min<std::size_t>(size, sizeof(sockaddr_un)) - kPathOffset));
}

/// Binds `socket` to the real path `path`, which may be too long for an address.
int bind_at(int socket, const Path& path) {
  const kernel::File folder(Path(path).to_parent().text(), O_PATH);
  const sockaddr_un address = unix_address(
      path.size() <= kMaxPathBytes ? path
                                   : Path(link_to(folder.number()).text(), file_name(path.text())));
  return kernel::call(SYS_bind, socket, &address, sizeof address);
}

/// Binds `socket` for a program that has asked for the path `given`, whose redirected path is
/// `entry`.
int bind_entry(int socket, const Path& given, const char* entry) {
  struct stat facts {};
  if (kernel::call(SYS_fstat, socket, &facts) != 0) return -1;
  Path path(settings().scratch, kSocketPrefix);
  if (bind_at(socket, path.append_number(facts.st_ino)) != 0) return -1;
  kernel::symlink(given.text(), Path(path).append(kNameSuffix).text());
  return kernel::symlink(Path(kMoved).append(path.text()).text(), entry);
}

/// Returns whether the peers of `socket` reply to it by its path.
bool expects_replies_by_path(int socket) {
  int type = 0;
  sockaddr_un own{};
  socklen_t type_size = sizeof type, size = sizeof own;
  return kernel::call(SYS_getsockopt, socket, SOL_SOCKET, SO_TYPE, &type, &type_size) == 0 &&
         type == SOCK_DGRAM && kernel::call(SYS_getsockname, socket, &own, &size) == 0 &&
         has_path(&own, size);
}

/// Calls call(address, size) with an address that leads to the socket which the program means by
/// `address`. `socket` is the program's own socket.
template <class Call>
[[gnu::noinline]] ssize_t reaching_path(int socket, const sockaddr* address, socklen_t size,
                                        const Call& call) {
  const auto call_through = [&](const kernel::File& target) -> ssize_t {
    const sockaddr_un link = unix_address(link_to(target.number()));
    return target.is_open() ? call(reinterpret_cast<const sockaddr*>(&link), sizeof link) : -1;
  };
  const Path path = path_in(address, size);
  if (Path original; find_users_endpoint(AT_FDCWD, path.text(), true, original)) {
    // A server outside cannot reach a socket that is bound inside an overlay.
    if (expects_replies_by_path(socket)) abandon_overlays(AT_FDCWD, path.text());
    return call_through(kernel::File(open_endpoint(original, O_PATH | O_CLOEXEC)));
  }
  return reading(AT_FDCWD, path.text(), true, [&](int, const char* real) -> ssize_t {
    return real == path.text() ? call(address, size) : call_through(kernel::File(real, O_PATH));
  });
}

/// Works like reaching_path() for any address, which may also be null.
template <class Call>
ssize_t reaching(int socket, const sockaddr* address, socklen_t size, const Call& call) {
  return has_path(address, size) ? reaching_path(socket, address, size, call) : call(address, size);
}

/// If `address` is that of a redirected socket, replaces it with the path that the program bound.
[[gnu::noinline]] void restore_path(sockaddr_storage& address, socklen_t& size) {
  const KeepErrno kept;
  Path path = path_in(&address, size);
  const char* const name = file_name(path.text());
  if (!starts_with(name, kSocketPrefix) ||
      !kernel::read_link(Path(settings().scratch, name).append(kNameSuffix).text(), path))
    return;
  const sockaddr_un given = unix_address(path);
  std::memcpy(&address, &given, sizeof given);
  size = kPathOffset + std::strlen(given.sun_path) + 1;
}

/// Calls call(address, size), which stores a socket's address, and reports that address as the
/// program knows it.
template <class Call>
auto reporting(sockaddr* address, socklen_t* size, const Call& call) {
  if (!redirects() || address == nullptr || size == nullptr) return call(address, size);
  sockaddr_storage found{};
  socklen_t found_size = sizeof found;
  const auto result = call(reinterpret_cast<sockaddr*>(&found), &found_size);
  if (result < 0) return result;
  if (has_path(&found, found_size)) restore_path(found, found_size);
  std::memcpy(address, &found, std::min<std::size_t>({*size, found_size, sizeof found}));
  *size = found_size;
  return result;
}

}  // namespace

STEPCAST_WRAP(int, bind, (int socket, const sockaddr* address, socklen_t size)) {
  const auto plain = [&] { return STEPCAST_NEXT(bind)(socket, address, size); };
  if (!has_path(address, size)) return plain();
  const Path path = path_in(address, size);
  return changing(AT_FDCWD, path.text(), plain, [&] {
    const int result = create_at(AT_FDCWD, path.text(), [&](const char* real) {
      return to_view(Path().assign(real)) ? bind_entry(socket, path, real)
                                          : bind_at(socket, Path(real));
    });
    return result != 0 && errno == EEXIST ? failure(EADDRINUSE) : result;
  });
}

STEPCAST_WRAP(int, connect, (int socket, const sockaddr* address, socklen_t size)) {
  return reaching(socket, address, size, [&](const sockaddr* real, socklen_t real_size) {
    return STEPCAST_NEXT(connect)(socket, real, real_size);
  });
}

STEPCAST_WRAP(ssize_t, sendto,
              (int socket, const void* data, std::size_t bytes, int flags, const sockaddr* address,
               socklen_t size)) {
  return reaching(socket, address, size, [&](const sockaddr* real, socklen_t real_size) {
    return STEPCAST_NEXT(sendto)(socket, data, bytes, flags, real, real_size);
  });
}

STEPCAST_WRAP(ssize_t, sendmsg, (int socket, const msghdr* message, int flags)) {
  if (message == nullptr) return failure(EFAULT);
  // A message without an address needs no guard, whose delay would bias the timing of collectives.
  if (message->msg_name == nullptr)
    return syscall(SYS_sendmsg, kernel::own(socket), message, flags);
  return reaching(socket, static_cast<const sockaddr*>(message->msg_name), message->msg_namelen,
                  [&](const sockaddr* real, socklen_t real_size) {
                    msghdr copy = *message;
                    copy.msg_name = const_cast<sockaddr*>(real);
                    copy.msg_namelen = real_size;
                    return STEPCAST_NEXT(sendmsg)(socket, &copy, flags);
                  });
}

STEPCAST_WRAP(int, getsockname, (int socket, sockaddr* address, socklen_t* size)) {
  return reporting(address, size, [&](sockaddr* real, socklen_t* real_size) {
    return STEPCAST_NEXT(getsockname)(socket, real, real_size);
  });
}
STEPCAST_WRAP(int, getpeername, (int socket, sockaddr* address, socklen_t* size)) {
  return reporting(address, size, [&](sockaddr* real, socklen_t* real_size) {
    return STEPCAST_NEXT(getpeername)(socket, real, real_size);
  });
}

STEPCAST_WRAP(int, accept, (int socket, sockaddr* address, socklen_t* size)) {
  return reporting(address, size, [&](sockaddr* real, socklen_t* real_size) {
    return STEPCAST_NEXT(accept)(socket, real, real_size);
  });
}
STEPCAST_WRAP(int, accept4, (int socket, sockaddr* address, socklen_t* size, int flags)) {
  return reporting(address, size, [&](sockaddr* real, socklen_t* real_size) {
    return STEPCAST_NEXT(accept4)(socket, real, real_size, flags);
  });
}

STEPCAST_WRAP(ssize_t, recvfrom,
              (int socket, void* data, std::size_t bytes, int flags, sockaddr* address,
               socklen_t* size)) {
  return reporting(address, size, [&](sockaddr* real, socklen_t* real_size) {
    return STEPCAST_NEXT(recvfrom)(socket, data, bytes, flags, real, real_size);
  });
}

STEPCAST_WRAP(ssize_t, recvmsg, (int socket, msghdr* message, int flags)) {
  if (!redirects() || message == nullptr || message->msg_name == nullptr)
    return STEPCAST_NEXT(recvmsg)(socket, message, flags);
  return reporting(static_cast<sockaddr*>(message->msg_name), &message->msg_namelen,
                   [&](sockaddr* real, socklen_t* real_size) {
                     msghdr copy = *message;
                     copy.msg_name = real;
                     copy.msg_namelen = *real_size;
                     const ssize_t result = STEPCAST_NEXT(recvmsg)(socket, &copy, flags);
                     *real_size = copy.msg_namelen;
                     message->msg_controllen = copy.msg_controllen;
                     message->msg_flags = copy.msg_flags;
                     return result;
                   });
}

}  // namespace stepcast::preload
