// Opens the user's FIFOs and Unix sockets for an isolated command, which cannot reach them through
// an overlay, or write to them under Landlock. tools/preload/broker_messages.h has the protocol.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "sim/base/file_pieces.h"
#include "tools/cli/isolation/guard.h"

namespace stepcast::cli {

/// Answers the requests of the preloaded library. It must run outside the isolation. It opens no
/// other kind of file, and never blocks.
class Broker {
 public:
  /// Listens on a socket in the scratch folder `folder`. If that fails, the library's requests fail
  /// too, and it starts the fallback. If `guard` is active, no FIFO is opened for writing. It must
  /// outlive the broker.
  Broker(const std::filesystem::path& folder, Guard& guard);

  /// Returns a descriptor that becomes readable when a request arrives, or -1.
  int listener() const { return socket_.number(); }

  /// Answers the requests that have arrived. A request to write to a FIFO without a reader stays
  /// pending, so this function must also be called periodically.
  void answer();

 private:
  struct Request {
    std::string path;
    int flags = 0;
    Descriptor replies{-1};
  };

  /// Returns false if `request` must wait for a reader.
  bool try_to_answer(const Request& request);

  Guard& guard_;
  Descriptor socket_;
  std::vector<Request> pending_;
};

}  // namespace stepcast::cli
