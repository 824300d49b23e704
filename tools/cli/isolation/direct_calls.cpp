#include "tools/cli/isolation/direct_calls.h"

#include <dlfcn.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <thread>

#include "sim/base/program_part.h"
#include "tools/preload/kernel.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {
namespace {

#if defined(__aarch64__)
constexpr unsigned kArchitecture = AUDIT_ARCH_AARCH64;
#else
constexpr unsigned kArchitecture = AUDIT_ARCH_X86_64;
#endif

constexpr int kFileCalls[] = {SYS_renameat, SYS_renameat2, SYS_linkat, SYS_unlinkat};

std::vector<sock_filter> call_filter(bool redirects, bool guards) {
  const auto load = [](std::size_t offset) -> sock_filter {
    return BPF_STMT(BPF_LD | BPF_W | BPF_ABS, static_cast<unsigned>(offset));
  };
  const auto end_with = [](unsigned action) -> sock_filter {
    return BPF_STMT(BPF_RET | BPF_K, action);
  };
  const auto unless_equal_skip = [](unsigned value, unsigned char count) -> sock_filter {
    return BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 0, count);
  };
  const sock_filter allow = end_with(SECCOMP_RET_ALLOW), suspend = end_with(SECCOMP_RET_USER_NOTIF),
                    absent = end_with(SECCOMP_RET_ERRNO | ENOSYS);
  std::vector<sock_filter> filter = {load(offsetof(seccomp_data, arch)),
                                     BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, kArchitecture, 1, 0),
                                     guards ? absent : allow, load(offsetof(seccomp_data, nr))};
  const auto add = [&](int call, sock_filter action) {
    filter.insert(filter.end(), {unless_equal_skip(call, 1), action});
  };
  // `word` counts the 32-bit halves of the arguments, of which the lower one comes first.
  const auto suspend_unless = [&](int call, std::size_t word, unsigned value) {
    filter.insert(filter.end(),
                  {unless_equal_skip(call, 4), load(offsetof(seccomp_data, args) + 4 * word),
                   unless_equal_skip(value, 1), allow, suspend});
  };
  if (redirects) {
    for (const int call : kFileCalls) suspend_unless(call, 1, preload::kernel::kOwnCall);
    // Landlock cannot deny this call before Linux 6.2. The library's truncate() does not use it.
    add(SYS_truncate, end_with(SECCOMP_RET_ERRNO | EACCES));
  }
  if (guards) {
    for (const int call : {SYS_connect, SYS_sendmmsg}) add(call, suspend);
    suspend_unless(SYS_sendmsg, 1, preload::kernel::kOwnCall);
    suspend_unless(SYS_sendto, 10, 0);  // An address of size 0 names no peer.
    for (const int call : {SYS_kill, SYS_rt_sigqueueinfo, SYS_pidfd_send_signal})
      suspend_unless(call, 2, 0);     // Signal 0 only tests whether a process exists.
    add(SYS_io_uring_setup, absent);  // A ring connects without a system call.
  }
  filter.push_back(allow);
  return filter;
}

/// Installs `filter` for the calling thread and its future children. Returns the descriptor that
/// receives their suspended system calls, or -1.
int install_filter(std::vector<sock_filter> filter) {
  // SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, which the headers of Ubuntu 22.04 lack.
  constexpr unsigned long kWaitKillable = 1UL << 5;
  const sock_fprog program{.len = static_cast<unsigned short>(filter.size()),
                           .filter = filter.data()};
  const auto install = [&](unsigned long flag) {
    return preload::kernel::call(
        SYS_seccomp, SECCOMP_SET_MODE_FILTER,
        SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW | flag, &program);
  };
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  // kWaitKillable prevents a signal from restarting a system call that is being handled. If Linux
  // lacks that flag, retry without it. The retry passes TSYNC_ESRCH only as a version check:
  // kernels before Linux 5.7 reject it.
  const int listener = install(kWaitKillable);
  return listener >= 0 ? listener : install(SECCOMP_FILTER_FLAG_TSYNC_ESRCH);
}

}  // namespace

bool can_suspend_calls() {
  int listener = -1;
  std::thread([&] { listener = install_filter(call_filter(false, false)); }).join();
  return listener >= 0 && close(listener) == 0;
}

void* library_symbol(const char* name) {
  static void* const library = dlopen(program_part(preload::kLibraryFile).c_str(), RTLD_NOW);
  return library == nullptr ? nullptr : dlsym(library, name);
}

DirectCalls::DirectCalls(const std::vector<std::string>& variables, Guard& guard) : guard_(guard) {
  for (const std::string& variable : variables)
    if (variable.starts_with("STEPCAST_")) putenv(strdup(variable.c_str()));
  const char* const changes = std::getenv(preload::kChangesVariable);
  if (changes == nullptr || *changes == 0)
    check_ = library_function<void(const char*)>("stepcast_check_waiting_thread");
  else
    redirect_ = library_function<void(const seccomp_notif*, seccomp_notif_resp*)>(
        "stepcast_redirect_direct_call");
}

void DirectCalls::answer_one() const {
  seccomp_notif call{};
  if (ioctl(listener_, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) return;
  seccomp_notif_resp response{.id = call.id, .val = 0, .error = 0, .flags = 0};
  if (std::ranges::count(kFileCalls, call.data.nr) > 0)
    redirect_(&call, &response);
  else if (const int error = guard_.error_for(call, listener_); error == 0)
    response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
  else if (error != Guard::kPerformed)
    response.error = -error;
  ioctl(listener_, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

void DirectCalls::check_waits(pid_t process) const {
  std::error_code failed;
  for (std::filesystem::directory_iterator
           task("/proc/" + std::to_string(process) + "/task", failed),
       end;
       task != end; task.increment(failed))
    check_(task->path().c_str());
}

pid_t DirectCalls::start_child(const std::function<void()>& start) {
  pid_t child = -1;
  // Install the seccomp filter and fork in a temporary thread. A filter applies only to the
  // installing thread and its children, so the supervisor's main thread stays unfiltered.
  std::thread([&] {
    if (redirect_ != nullptr || guard_.is_active())
      listener_ = install_filter(call_filter(redirect_ != nullptr, guard_.is_active()));
    if (listener_ < 0 && guard_.is_active()) return;
    child = fork();
    if (child == 0) start();
  }).join();
  return child;
}

}  // namespace stepcast::cli
