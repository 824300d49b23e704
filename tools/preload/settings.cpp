#include "tools/preload/settings.h"

#include <sys/mman.h>

#include <atomic>

#include "tools/preload/kernel.h"
#include "tools/preload/protocol.h"

namespace stepcast::preload {
namespace {

/// Returns a copy of the environment with at least the STEPCAST_ variables, as null-terminated
/// strings followed by an empty string. The copy is needed because setproctitle() overwrites the
/// strings of `environ`. Reads /proc/self/environ if `environ` is not set yet, as happens while an
/// allocator initializes.
const char* copy_of_environment() {
  constexpr std::size_t kMaxBytes = std::size_t{8} << 20;  // execve() allows at most 6 MiB.
  const long address = syscall(SYS_mmap, nullptr, kMaxBytes, PROT_READ | PROT_WRITE,
                               MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0L);
  // Exit if the allocation fails, because without its settings the library cannot redirect the
  // program's file writes.
  if (address == -1) _exit(126);
  char* const copy = reinterpret_cast<char*>(address);  // NOLINT(performance-no-int-to-ptr)
  char* end = copy;
  if (environ != nullptr) {
    for (char** variable = environ; *variable != nullptr; ++variable)
      if (starts_with(*variable, "STEPCAST_")) end = stpcpy(end, *variable) + 1;
    return copy;
  }
  const kernel::File file("/proc/self/environ", O_RDONLY);
  for (int size = 1; size > 0; end += size)
    size = kernel::call(SYS_read, file.number(), end, copy + kMaxBytes - 2 - end);
  return copy;
}

void read_settings(Settings& into) {
  const KeepErrno kept;
  const char* const environment = copy_of_environment();
  int count = 0;
  const auto value_of = [&](const char* name) {
    const std::size_t size = std::strlen(name);
    for (const char* text = environment; *text != 0; text += std::strlen(text) + 1)
      if (starts_with(text, name) && text[size] == '=')
        return (into.variables[count++] = text) + size + 1;
    return "";
  };
  into.scratch = value_of(kScratchVariable);
  into.cache = value_of(kCacheVariable);
  into.changes = value_of(kChangesVariable);
  into.shared_memory_changes = value_of(kSharedMemoryVariable);
  into.recorder = value_of(kRecorderVariable);
  into.groups = value_of(kGroupsVariable);
  value_of(kSettingsVariable);
}

}  // namespace

// The initialization needs no lock, because the library's constructor makes the first call before
// the program starts any thread.
const Settings& settings() {
  static constinit Settings read{};
  static constinit std::atomic<bool> is_read = false;
  if (!is_read.load(std::memory_order_acquire)) {
    read_settings(read);
    is_read.store(true, std::memory_order_release);
  }
  return read;
}

Path scratch_file_for(const char* kind, unsigned long first, unsigned long second) {
  Path path(settings().scratch, kind);
  path.append("-").append_number(first).append("-").append_number(second);
  return path;
}

void add_to_list(const char* list, int folder, const char* path) {
  if (settings().scratch[0] == 0) return;
  const KeepErrno kept;
  Path absolute;
  if (path[0] != '/') {
    if (!kernel::path_of(folder, absolute)) return;
    if (const char* const name = below(absolute.text(), settings().changes)) absolute.assign(name);
    absolute.append("/");
  }
  absolute.append(path);
  const kernel::File file(Path(settings().scratch, list).text(), O_WRONLY | O_APPEND);
  kernel::call(SYS_write, file.number(), absolute.text(), absolute.size() + 1);
}

}  // namespace stepcast::preload
