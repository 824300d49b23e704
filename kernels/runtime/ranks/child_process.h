// A child process that is watched, signalled and reaped, with or without a pidfd. Linux before 5.3
// has no pidfd_open, and sandboxes may deny it.
#pragma once

#include <sys/types.h>

namespace stepcast {

class ChildProcess {
 public:
  /// `pid` is a child of this process that no other code reaps. Its process ID then cannot be
  /// reused by another process before reap().
  explicit ChildProcess(pid_t pid);
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  pid_t pid() const { return pid_; }
  /// Returns a descriptor that wakes poll() when the child ends, or -1, which poll() ignores. The
  /// caller polls with a timeout and then asks has_ended().
  int descriptor() const { return descriptor_; }
  /// Returns whether the child has ended and waits to be reaped.
  bool has_ended() const;
  bool is_reaped() const { return is_reaped_; }

  /// Sends a signal, unless the child has ended.
  void send(int signal) const;
  /// Waits for the child's end, and returns its status as waitpid() reports it.
  int reap();

 private:
  pid_t pid_;
  int descriptor_;
  bool is_reaped_ = false;
};

}  // namespace stepcast
