// Redirects the rename, link and unlink system calls that a program makes directly, bypassing the C
// library. For example, Rust's tempfile crate, which uv and safetensors use, creates a file through
// the C library but renames it with a raw system call. A seccomp filter suspends such a call, and
// stepcast's supervisor process performs it with this library (tools/cli/isolation/direct_calls.h).
#include <linux/seccomp.h>

#include "tools/preload/changes.h"
#include "tools/preload/protocol.h"

namespace stepcast::preload {
namespace {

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

/// Either performs a suspended system call for its caller, with its paths redirected, or tells
/// Linux to run it unchanged.
extern "C" [[gnu::visibility("default")]] void stepcast_redirect_direct_call(
    const seccomp_notif* call, seccomp_notif_resp* response) {
  answer(*call, *response);
}

}  // namespace stepcast::preload
