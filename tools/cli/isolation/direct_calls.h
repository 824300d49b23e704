// The supervisor's side of tools/preload/direct_calls.cpp.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

namespace stepcast::cli {

/// Lets the preloaded library redirect the system calls that a command makes without the C library.
class DirectCalls {
 public:
  /// `variables` are those of prepare_library(), and are given to this process. If the library does
  /// not redirect, nothing is trapped.
  explicit DirectCalls(const std::vector<std::string>& variables);

  /// Runs `start`, which must not return, in a new process, and returns its ID or -1. Its calls are
  /// trapped if the kernel allows it, and those of this process are not.
  pid_t start_child(const std::function<void()>& start);

  /// Returns the descriptor that can be read when a call waits, or -1.
  int listener() const { return listener_; }
  void answer_one() const { answer_(listener_); }

 private:
  int (*trap_)() = nullptr;
  void (*answer_)(int) = nullptr;
  int listener_ = -1;
};

}  // namespace stepcast::cli
