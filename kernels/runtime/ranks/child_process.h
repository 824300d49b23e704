// A handle for monitoring, signaling and reaping a child process. It uses a pidfd if possible, but
// also works without one, because Linux before 5.3 has no pidfd_open and sandboxes may deny the
// call.
#pragma once

#include <sys/types.h>

namespace stepcast {

class ChildProcess {
 public:
  /// `pid` must be a child of this process, and no other code may reap it. This guarantees that the
  /// process ID is not reused by another process before reap() is called.
  explicit ChildProcess(pid_t pid);
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  pid_t pid() const { return pid_; }
  /// Returns a file descriptor that becomes readable when the child exits, or -1 (which poll()
  /// ignores) if there is no pidfd. To handle both cases, poll with a timeout and then call
  /// has_ended().
  int descriptor() const { return descriptor_; }
  /// Returns whether the child has exited and reap() has not been called yet.
  bool has_ended() const;
  bool is_reaped() const { return is_reaped_; }

  /// Sends a signal, unless the child has ended.
  void send(int signal) const;
  /// Waits for the child to exit, and returns its status as reported by waitpid().
  int reap();

 private:
  pid_t pid_;
  int descriptor_;
  bool is_reaped_ = false;
};

}  // namespace stepcast
