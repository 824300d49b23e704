// Redirects the rename, link and unlink system calls that an isolated command makes without the C
// library. The supervising process performs these calls for the command, with the handler in
// tools/preload/direct_calls.cpp.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

namespace stepcast::cli {

/// Returns the address of a symbol of the preload library, or null. The first call loads the
/// library, so a DirectCalls object must have configured it in this process or its parent.
void* library_symbol(const char* name);

template <class Function>
Function* library_function(const char* name) {
  return reinterpret_cast<Function*>(library_symbol(name));
}

/// Lets the preloaded library redirect the system calls that a command makes without the C library.
class DirectCalls {
 public:
  /// Copies the STEPCAST_* entries of `variables` (from prepare_library()) into this process's
  /// environment, and loads the preload library. If the variables disable write redirection, no
  /// system call is trapped.
  explicit DirectCalls(const std::vector<std::string>& variables);

  /// Runs `start`, which must not return, in a child process. Returns the child's PID, or -1 on
  /// failure. The child's system calls are trapped if the kernel supports it. The calling process
  /// is not affected.
  pid_t start_child(const std::function<void()>& start);

  /// Returns a descriptor that becomes readable when a trapped system call is pending, or -1.
  int listener() const { return listener_; }
  void answer_one() const { answer_(listener_); }

  /// Returns whether the command runs on overlays, so that check_waits() is needed.
  bool can_wait_in_vain() const { return check_ != nullptr; }
  /// Starts the fallback if a thread of `process` has bypassed the C library to open a user's FIFO.
  /// On an overlay, that call would never return.
  void check_waits(pid_t process) const;

 private:
  int (*trap_)() = nullptr;
  void (*answer_)(int) = nullptr;
  void (*check_)(const char*) = nullptr;
  int listener_ = -1;
};

}  // namespace stepcast::cli
