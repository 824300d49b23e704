#include "tools/cli/isolation/process_tree.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <vector>

#include "tools/cli/isolation/broker.h"
#include "tools/cli/isolation/descendants.h"
#include "tools/cli/isolation/direct_calls.h"
#include "tools/cli/isolation/system_call.h"

namespace stepcast::cli {
namespace {

int exit_code_of(int status) {
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

class Supervisor {
 public:
  explicit Supervisor(pid_t first) : first_(first) {}

  /// Waits until the command has ended or stalled, or the pipe `lifeline` becomes readable. That
  /// happens when the parent process asks the supervisor to stop, or dies.
  void watch(int lifeline, const DirectCalls& calls, Broker& broker, const Guard& guard) {
    constexpr int kMillisecondsBetweenChecks = 20, kMillisecondsBetweenSearches = 200;
    // A shell script may start training in the background and exit, so keep waiting for processes
    // in its session and for Python processes.
    const auto may_train = [&](const Process& process) {
      return process.session == first_ || process.name.starts_with("python");
    };
    pollfd waited[] = {
        {lifeline, POLLIN, 0}, {calls.listener(), POLLIN, 0}, {broker.listener(), POLLIN, 0}};
    while (!guard.has_stalled()) {
      poll(waited, std::size(waited),
           code_ ? kMillisecondsBetweenSearches : kMillisecondsBetweenChecks);
      if (waited[0].revents != 0) return;
      broker.answer();
      check_waits(calls);
      if ((waited[1].revents & POLLIN) != 0)
        calls.answer_one();
      else if (!reap() || (code_ && std::ranges::none_of(descendants(), may_train)))
        return;
    }
  }

  /// Kills all descendants. A process may fork before the signal arrives, so this repeats until
  /// none is left.
  int kill_all() {
    constexpr useconds_t kMicrosecondsToDie = 5'000;
    for (; reap(); usleep(kMicrosecondsToDie))
      for (const Process& process : descendants()) kill(process.id, SIGKILL);
    return code_.value_or(0);
  }

 private:
  /// Looks for processes that wait in vain for a FIFO, unless that was done recently.
  void check_waits(const DirectCalls& calls) {
    constexpr std::chrono::seconds kInterval{2};
    if (!calls.can_wait_in_vain() || std::chrono::steady_clock::now() - last_check_ < kInterval)
      return;
    for (const Process& process : descendants()) calls.check_waits(process.id);
    last_check_ = std::chrono::steady_clock::now();
  }

  /// Reaps the child processes that have exited, and returns whether any child is still running.
  bool reap() {
    int status = 0;
    pid_t ended = 0;
    while ((ended = waitpid(-1, &status, WNOHANG)) > 0)
      if (ended == first_) code_ = exit_code_of(status);
    return ended == 0;
  }

  const pid_t first_;
  std::optional<int> code_;
  std::chrono::steady_clock::time_point last_check_ = std::chrono::steady_clock::now();
};

[[noreturn]] void supervise(int lifeline, const std::function<void()>& start,
                            const std::vector<std::string>& library_variables,
                            const std::filesystem::path& scratch, Reach reach) noexcept {
  setsid();
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  prctl(PR_SET_NAME, "supervisor");  // Rename the process so that it survives `pkill -9 stepcast`.
  Guard guard(reach, scratch);
  DirectCalls calls(library_variables, guard);
  Broker broker(scratch, guard);
  const pid_t first = calls.start_child([&] {
    setsid();
    start();
  });
  if (first <= 0) _exit(126);
  // Close the inherited pipes, so that their readers see the end of file once the command closes
  // them.
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd"))
    if (const int number = std::stoi(entry.path().filename());
        number != lifeline && entry.is_fifo())
      close(number);
  Supervisor supervisor(first);
  supervisor.watch(lifeline, calls, broker, guard);
  _exit(supervisor.kill_all());
}

}  // namespace

Pipe::Pipe() {
  int ends[2] = {};
  checked(pipe2(ends, O_CLOEXEC), "cannot create a pipe");
  reader = Descriptor(ends[0]);
  writer = Descriptor(ends[1]);
}

ProcessTree::ProcessTree(const std::function<void()>& start,
                         const std::vector<std::string>& library_variables,
                         const std::filesystem::path& scratch, Reach reach) {
  Pipe lifeline;
  // Reset SIGCHLD, because waitpid() returns no exit status while the signal is ignored.
  std::signal(SIGCHLD, SIG_DFL);
  supervisor_ = checked(fork(), "cannot start a process");
  if (supervisor_ == 0) {
    lifeline.writer.close();
    supervise(lifeline.reader.number(), start, library_variables, scratch, reach);
  }
  lifeline_ = std::move(lifeline.writer);
}

bool ProcessTree::has_ended() {
  if (int status = 0; !code_ && waitpid(supervisor_, &status, WNOHANG) != 0)
    code_ = exit_code_of(status);
  return code_.has_value();
}

int ProcessTree::stop() {
  if (!has_ended()) {
    std::ignore = write(lifeline_.number(), "", 1);
    int status = 0;
    while (waitpid(supervisor_, &status, 0) < 0 && errno == EINTR) continue;
    code_ = exit_code_of(status);
  }
  return *code_;
}

}  // namespace stepcast::cli
