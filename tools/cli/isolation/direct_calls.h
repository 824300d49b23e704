// Redirects the rename, link and unlink system calls that an isolated command makes without the C
// library. The supervising process performs these calls for the command, with the handler in
// tools/preload/direct_calls.cpp.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

namespace stepcast::cli {

/// Lets the preloaded library redirect the system calls that a command makes without the C library.
class DirectCalls {
 public:
  /// Copies the STEPCAST_* entries of `variables` (from prepare_library()) into this process's
  /// environment, and loads the preload library. If the variables disable write redirection, the
  /// library is not loaded and no system call is trapped.
  explicit DirectCalls(const std::vector<std::string>& variables);

  /// Runs `start`, which must not return, in a child process. Returns the child's PID, or -1 on
  /// failure. The child's system calls are trapped if the kernel supports it. The calling process
  /// is not affected.
  pid_t start_child(const std::function<void()>& start);

  /// Returns a descriptor that becomes readable when a trapped system call is pending, or -1.
  int listener() const { return listener_; }
  void answer_one() const { answer_(listener_); }

 private:
  int (*trap_)() = nullptr;
  void (*answer_)(int) = nullptr;
  int listener_ = -1;
};

}  // namespace stepcast::cli
