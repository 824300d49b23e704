// Redirects the rename, link and unlink system calls that a program makes directly, bypassing the C
// library. For example, Rust's tempfile crate, which uv and safetensors use, creates a file through
// the C library but renames it with a raw system call. A seccomp filter suspends such a call, and
// stepcast's supervisor process performs it with this library (tools/cli/isolation/direct_calls.h).
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>

#include <cstddef>
#include <iterator>

#include "tools/preload/changes.h"
#include "tools/preload/protocol.h"

namespace stepcast::preload {
namespace {

#if defined(__aarch64__)
constexpr unsigned kArchitecture = AUDIT_ARCH_AARCH64;
#else
constexpr unsigned kArchitecture = AUDIT_ARCH_X86_64;
#endif

/// SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, which the headers of Ubuntu 22.04 lack.
constexpr unsigned long kWaitKillable = 1UL << 5;

/// Reads the directory descriptor at index `argument` of a suspended system call, and the path that
/// follows it. Combines them into a `path` that is valid in this process. Returns false if the path
/// is empty or cannot be read.
bool path_of_caller(const seccomp_notif& call, int argument, Path& path) {
  const Path process = Path("/proc/").append_number(call.pid);
  Path given;
  if (!kernel::read_string(process.text(), call.data.args[argument + 1], given)) return false;
  const auto folder = static_cast<int>(call.data.args[argument]);
  if (const char* const own = below(given.text(), "/proc/self"))
    path = Path(process).append(own);
  else if (given.text()[0] == '/')
    path = given;
  else if (folder == AT_FDCWD)
    path = Path(process).append("/cwd/").append(given.text());
  else
    path = Path(process).append("/fd/").append_number(folder).append("/").append(given.text());
  return true;
}

bool is_redirected(const Path& path) {
  Place place;
  return locate(AT_FDCWD, path.text(), false, place) && !place.is_direct &&
         !below(place.name.text(), kSharedMemoryFolder);
}

void answer(const seccomp_notif& call, seccomp_notif_resp& response) {
  const long number = call.data.nr;
  Path from, to;
  if (!path_of_caller(call, 0, from) || (number != SYS_unlinkat && !path_of_caller(call, 2, to)) ||
      !is_redirected(number == SYS_unlinkat ? from : to)) {
    response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    return;
  }
  const auto flags = static_cast<int>(call.data.args[number == SYS_unlinkat ? 2 : 4]);
  const int result = number == SYS_unlinkat ? unlink_at(AT_FDCWD, from.text(), flags)
                     : number == SYS_linkat
                         ? link_at(AT_FDCWD, from.text(), AT_FDCWD, to.text(), flags)
                         : rename_at(AT_FDCWD, from.text(), AT_FDCWD, to.text(),
                                     number == SYS_renameat2 ? flags : 0);
  response.error = result == 0 ? 0 : -errno;
}

}  // namespace

/// Installs the seccomp filter for the calling thread and its future children. Returns the
/// descriptor that receives their suspended system calls, or -1 if the kernel is older than Linux
/// 5.7 or seccomp is not allowed.
extern "C" [[gnu::visibility("default")]] int stepcast_trap_direct_calls() {
  constexpr unsigned kHighHalfOfFirstArgument = offsetof(seccomp_data, args) + 4;
  sock_filter filter[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, arch)),
                          BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, kArchitecture, 0, 8),
                          BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
                          BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat, 3, 0),
                          BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat2, 2, 0),
                          BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_linkat, 1, 0),
                          BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_unlinkat, 0, 3),
                          BPF_STMT(BPF_LD | BPF_W | BPF_ABS, kHighHalfOfFirstArgument),
                          BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, kernel::kOwnCall, 1, 0),
                          BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
                          BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
  const sock_fprog program{.len = std::size(filter), .filter = filter};
  const auto install = [&](unsigned long flag) {
    return kernel::call(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                        SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW | flag,
                        &program);
  };
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  // kWaitKillable prevents a signal from restarting a system call that is being handled. If Linux
  // lacks that flag, retry without it. The retry passes TSYNC_ESRCH only as a version check:
  // kernels before Linux 5.7 reject it.
  const int listener = install(kWaitKillable);
  return listener >= 0 ? listener : install(SECCOMP_FILTER_FLAG_TSYNC_ESRCH);
}

/// Receives one suspended system call from the seccomp descriptor `listener`. Either performs the
/// call for the caller, with its paths redirected, or lets Linux run it unchanged.
extern "C" [[gnu::visibility("default")]] void stepcast_answer_direct_call(int listener) {
  seccomp_notif call{};
  if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) return;
  seccomp_notif_resp response{.id = call.id, .val = 0, .error = 0, .flags = 0};
  answer(call, response);
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

}  // namespace stepcast::preload
