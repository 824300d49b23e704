// The messages between the preloaded library and stepcast's broker (tools/cli/isolation/broker.h),
// which opens the user's FIFOs and sockets outside the isolation.
//
// A request is a datagram to the socket kBrokerFile. Its number holds the flags for open(), its
// path is absolute, and its descriptor is a socket for the reply. The reply holds either the opened
// descriptor, or an errno value as its number.
#pragma once

#include <sys/socket.h>
#include <sys/un.h>

#include <iterator>

#include "tools/preload/kernel.h"

namespace stepcast::preload {

struct BrokerMessage {
  int number = 0;
  Path path = {};
  int descriptor = -1;  ///< sent along unless it is negative; the receiver must close it
};

/// Returns the address of the Unix socket `path`, which is cut off if it is too long.
inline sockaddr_un unix_address(const Path& path) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  std::memcpy(address.sun_path, path.text(), strnlen(path.text(), sizeof address.sun_path - 1));
  return address;
}

/// Sends `message` to `address`, or to the peer of `socket` if `address` is null. Returns false and
/// sets errno on failure.
inline bool send_message(int socket, BrokerMessage& message, sockaddr_un* address = nullptr) {
  iovec data[] = {{&message.number, sizeof message.number},
                  {message.path.buffer(), message.path.size()}};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr header{};
  header.msg_name = address;
  header.msg_namelen = address == nullptr ? 0 : sizeof *address;
  header.msg_iov = data;
  header.msg_iovlen = std::size(data);
  if (message.descriptor >= 0) {
    header.msg_control = control;
    header.msg_controllen = sizeof control;
    cmsghdr* const rights = CMSG_FIRSTHDR(&header);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof(int));
    std::memcpy(CMSG_DATA(rights), &message.descriptor, sizeof(int));
  }
  return kernel::call(SYS_sendmsg, socket, &header, MSG_NOSIGNAL) >= 0;
}

/// Receives one message, whose descriptor is closed on exec. Returns false and sets errno on
/// failure, or if the peer has closed `socket`.
inline bool receive_message(int socket, BrokerMessage& message) {
  iovec data[] = {{&message.number, sizeof message.number}, {message.path.buffer(), PATH_MAX}};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr header{};
  header.msg_iov = data;
  header.msg_iovlen = std::size(data);
  header.msg_control = control;
  header.msg_controllen = sizeof control;
  const int size = kernel::call(SYS_recvmsg, socket, &header, MSG_CMSG_CLOEXEC);
  if (size >= 0 && size < static_cast<int>(sizeof message.number)) errno = EPIPE;
  if (size < static_cast<int>(sizeof message.number)) return false;
  message.path.resize(static_cast<std::size_t>(size) - sizeof message.number);
  message.descriptor = -1;
  if (const cmsghdr* const rights = CMSG_FIRSTHDR(&header))
    std::memcpy(&message.descriptor, CMSG_DATA(rights), sizeof(int));
  return true;
}

}  // namespace stepcast::preload
