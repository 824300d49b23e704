#include "tools/cli/isolation/scratch.h"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <system_error>

#include "sim/base/error.h"
#include "sim/base/process/program_output.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {
namespace {

namespace fs = std::filesystem;

/// Creates a unique folder in `parent`. On failure, returns an empty path and sets errno. The name
/// begins with a dot so that the folder survives `rm -rf $TMPDIR/*` in a job script.
fs::path new_folder_in(const fs::path& parent) {
  std::string path = parent / (std::string(preload::kHiddenPrefix) + "XXXXXX");
  return mkdtemp(path.data()) == nullptr ? fs::path() : fs::canonical(path);
}

/// Empties `folder`. First gives the owner full access to it, because overlayfs and user scripts
/// can leave folders that even their owner cannot read or write.
void remove_contents(const fs::path& folder) {
  std::error_code ignored;
  fs::permissions(folder, fs::perms::owner_all, ignored);
  for (fs::directory_iterator entry(folder, ignored), end; entry != end; entry.increment(ignored)) {
    if (fs::is_directory(entry->symlink_status(ignored))) remove_contents(entry->path());
    fs::remove(entry->path(), ignored);
  }
}

fs::path lasting_cache() {
  if (user_cache().empty()) return {};
  const fs::path folder = user_cache() / "capture";
  std::error_code failed;
  fs::create_directories(folder, failed);
  if (!failed) fs::permissions(folder, fs::perms::owner_all, failed);
  return failed ? fs::path() : fs::canonical(folder);
}

}  // namespace

Scratch::Scratch() : cache_(lasting_cache()) {
  const char* const variable = std::getenv("TMPDIR");
  const fs::path temporary = variable != nullptr && *variable != 0 ? variable : "/tmp";
  folder_ = new_folder_in(temporary);
  if (folder_.empty())
    throw Error(ErrorKind::kIo, temporary.string() + ": cannot create a scratch folder: " +
                                    std::generic_category().message(errno) +
                                    "; set TMPDIR to a writable folder on a local disk");
  shared_memory_ = new_folder_in(preload::kSharedMemoryFolder);
  if (cache_.empty()) cache_ = folder_;
  start_cleaner();
}

Scratch::~Scratch() {
  remove();
  if (cleaner_ <= 0) return;
  kill(cleaner_, SIGKILL);
  while (waitpid(cleaner_, nullptr, 0) < 0 && errno == EINTR) continue;
}

void Scratch::start_cleaner() {
  // A command's supervisor closes the pipes that it inherits, but keeps this socket. So the cleaner
  // also waits until the supervisor has killed the command.
  int ends[2] = {};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return;
  const Descriptor watched(ends[0]);
  lifeline_ = Descriptor(ends[1]);
  cleaner_ = fork();
  if (cleaner_ != 0) return;
  setsid();
  prctl(PR_SET_NAME, "cleaner");  // With this name, the process survives `pkill -9 stepcast`.
  lifeline_.close();
  for (char byte = 0; read(watched.number(), &byte, 1) < 0 && errno == EINTR;) continue;
  remove();
  _exit(0);
}

void Scratch::clear() const {
  for (const fs::path& folder : {folder_, shared_memory_})
    if (!folder.empty()) remove_contents(folder);
  if (shared_memory_.empty()) return;
  const std::string prefix = preload::kSemaphorePrefix + shared_memory_.filename().string();
  std::error_code ignored;
  for (fs::directory_iterator entry(shared_memory_.parent_path(), ignored), end; entry != end;
       entry.increment(ignored))
    if (entry->path().filename().string().starts_with(prefix)) fs::remove(entry->path(), ignored);
}

void Scratch::remove() const {
  clear();
  for (const fs::path& folder : {folder_, shared_memory_}) rmdir(folder.c_str());
}

bool Scratch::is_disk_full() const {
  struct statvfs facts {};
  return statvfs(folder_.c_str(), &facts) == 0 && facts.f_blocks > 0 &&
         (geteuid() == 0 ? facts.f_bfree : facts.f_bavail) == 0;
}

}  // namespace stepcast::cli
