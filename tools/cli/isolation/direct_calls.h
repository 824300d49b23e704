// Suspends some system calls of an isolated command with a seccomp filter, which no program can
// bypass, and answers them in the supervising process. A Guard judges the calls that name a peer.
// The preloaded library performs the renames, links and removals that do not go through the C
// library (tools/preload/direct_calls.cpp).
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

#include "tools/cli/isolation/guard.h"

namespace stepcast::cli {

/// Returns the address of a symbol of the preload library, or null. The first call loads the
/// library, so a DirectCalls object must have configured it in this process or its parent.
void* library_symbol(const char* name);

template <class Function>
Function* library_function(const char* name) {
  return reinterpret_cast<Function*>(library_symbol(name));
}

/// Returns whether system calls can be suspended, which needs Linux 5.7 and the right to seccomp.
bool can_suspend_calls();

class DirectCalls {
 public:
  /// Copies the STEPCAST_* entries of `variables` (from prepare_library()) into this process's
  /// environment, and loads the preload library. If the variables disable write redirection, no
  /// call on a file is suspended. `guard` must outlive this object.
  DirectCalls(const std::vector<std::string>& variables, Guard& guard);

  /// Runs `start`, which must not return, in a child process under the filter. Returns the child's
  /// PID, or -1 on failure. An inactive guard also works without a filter.
  pid_t start_child(const std::function<void()>& start);

  /// Returns a descriptor that becomes readable when a suspended system call is pending, or -1.
  int listener() const { return listener_; }
  void answer_one() const;

  /// Returns whether the command runs on overlays, so that check_waits() is needed.
  bool can_wait_in_vain() const { return check_ != nullptr; }
  /// Starts the fallback if a thread of `process` has bypassed the C library to open a user's FIFO.
  /// On an overlay, that call would never return.
  void check_waits(pid_t process) const;

 private:
  Guard& guard_;
  void (*redirect_)(const seccomp_notif*, seccomp_notif_resp*) = nullptr;
  void (*check_)(const char*) = nullptr;
  int listener_ = -1;
};

}  // namespace stepcast::cli
