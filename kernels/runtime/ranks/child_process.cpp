#include "kernels/runtime/ranks/child_process.h"

#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>

namespace stepcast {

ChildProcess::ChildProcess(pid_t pid)
    : pid_(pid), descriptor_(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0))) {}

ChildProcess::~ChildProcess() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

bool ChildProcess::has_ended() const {
  if (is_reaped_) return false;
  siginfo_t info{};
  // Treat a failure of waitid() as an exit. The call fails if the operating system has already
  // reaped the child, which happens when SIGCHLD is ignored.
  return ::waitid(P_PID, static_cast<id_t>(pid_), &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
         info.si_pid != 0;
}

void ChildProcess::send(int signal) const {
  if (!is_reaped_ && !has_ended()) ::kill(pid_, signal);
}

int ChildProcess::reap() {
  int status = 0;
  while (::waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
  }
  is_reaped_ = true;
  if (descriptor_ >= 0) ::close(descriptor_);
  descriptor_ = -1;
  return status;
}

}  // namespace stepcast
