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
  /// Sets the STEPCAST_* entries of `variables`, from prepare_library(), in this process's
  /// environment, and loads the library. If it does not redirect writes, no call is trapped.
  explicit DirectCalls(const std::vector<std::string>& variables);

  /// Runs `start`, which must not return, in a new process, and returns its ID or -1. Its calls are
  /// trapped if the kernel allows it, and those of this process are not.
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
