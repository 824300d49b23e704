#include "tools/cli/isolation/broker.h"

#include <poll.h>

#include "tools/preload/broker_messages.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {
namespace {

/// Works like open() without blocking, but fails unless `path` is a FIFO or a socket.
Descriptor open_fifo_or_socket(const std::string& path, int flags) {
  Descriptor found(open(path.c_str(), O_PATH | O_CLOEXEC));
  struct stat facts {};
  if (!found.is_open() || fstat(found.number(), &facts) != 0) return Descriptor(-1);
  if (!S_ISFIFO(facts.st_mode) && !S_ISSOCK(facts.st_mode))
    return Descriptor(preload::failure(EACCES));
  if ((flags & O_PATH) != 0) return found;
  // Open the file that has been checked, since `path` may lead to another file by now.
  Descriptor opened(
      open(preload::link_to(found.number()).text(), (flags & O_ACCMODE) | O_NONBLOCK | O_CLOEXEC));
  if (opened.is_open()) fcntl(opened.number(), F_SETFL, flags & O_NONBLOCK);
  return opened;
}

}  // namespace

Broker::Broker(const std::filesystem::path& folder, Guard& guard)
    : guard_(guard), socket_(socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)) {
  // The folder's path may be too long for an address, unlike a link to it.
  const Descriptor held(open(folder.c_str(), O_PATH | O_CLOEXEC));
  const sockaddr_un address =
      preload::unix_address({preload::link_to(held.number()).text(), preload::kBrokerFile});
  if (bind(socket_.number(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    socket_.close();
}

void Broker::answer() {
  for (preload::BrokerMessage message; preload::receive_message(socket_.number(), message);)
    if (message.descriptor >= 0)
      pending_.push_back({message.path.text(), message.number, Descriptor(message.descriptor)});
  std::erase_if(pending_, [&](const Request& request) { return try_to_answer(request); });
}

bool Broker::try_to_answer(const Request& request) {
  // Drop the request of a process that no longer waits, or the reader would see an end of file.
  if (pollfd peer{request.replies.number(), POLLIN, 0}; poll(&peer, 1, 0) > 0) return true;
  const Descriptor opened =
      guard_.is_active() && (request.flags & O_PATH) == 0
          ? Descriptor(preload::failure(guard_.block("the FIFO " + request.path, EPERM)))
          : open_fifo_or_socket(request.path, request.flags);
  preload::BrokerMessage reply{.number = opened.is_open() ? 0 : errno,
                               .descriptor = opened.number()};
  if (std::error_code failed; reply.number == ENXIO && (request.flags & O_NONBLOCK) == 0 &&
                              std::filesystem::is_fifo(request.path, failed))
    return false;
  preload::send_message(request.replies.number(), reply);
  return true;
}

}  // namespace stepcast::cli
