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
#include <fstream>
#include <map>
#include <vector>

#include "sim/base/plain_text.h"
#include "tools/cli/isolation/broker.h"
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

std::vector<Process> descendants() {
  std::multimap<pid_t, Process> by_parent;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", ignored)) {
    // The line has the form "ID (NAME) STATE PARENT GROUP SESSION ...". NAME may contain any
    // character, so search for the last ')'.
    std::string line;
    std::getline(std::ifstream(entry.path() / "stat"), line, '\0');
    const std::size_t begin = line.find('('), end = line.rfind(')');
    const pid_t id = std::atoi(entry.path().filename().c_str());
    if (id <= 0 || end == std::string::npos) continue;
    const std::vector<std::string> fields = split_at(line.substr(end + 1), " ");
    // Takes the numbers of proc_pid_stat(5), where STATE is field 3.
    const auto field = [&](std::size_t number) { return std::stol(fields.at(number - 3)); };
    const long ticks = field(14) + field(15) + field(16) + field(17);
    by_parent.emplace(field(4), Process{.id = id,
                                        .group = static_cast<pid_t>(field(5)),
                                        .session = static_cast<pid_t>(field(6)),
                                        .name = line.substr(begin + 1, end - begin - 1),
                                        .cpu_seconds = static_cast<double>(ticks) /
                                                       static_cast<double>(sysconf(_SC_CLK_TCK))});
  }
  std::vector<Process> found;
  for (std::size_t next = 0; next <= found.size(); ++next) {
    const pid_t parent = next == 0 ? getpid() : found[next - 1].id;
    for (auto child = by_parent.extract(parent); child; child = by_parent.extract(parent))
      found.push_back(child.mapped());
  }
  return found;
}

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
