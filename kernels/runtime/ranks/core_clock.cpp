#include "kernels/runtime/ranks/core_clock.h"

#include <fcntl.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>

namespace stepcast {

double wall_seconds() {
  timespec now{};
  ::clock_gettime(CLOCK_MONOTONIC, &now);
  return static_cast<double>(now.tv_sec) + 1e-9 * static_cast<double>(now.tv_nsec);
}

LostTime::LostTime() : descriptor_(::open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC)) {}

LostTime::~LostTime() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

/// "on_core waiting_for_it slices", the times in nanoseconds [Linux, Documentation/scheduler/
/// sched-stats.rst].
CoreTimes LostTime::times() const {
  char text[96];
  const ssize_t count = known() ? ::pread(descriptor_, text, sizeof text, 0) : 0;
  const char* end = text + std::max<ssize_t>(count, 0);
  long long on_core = 0, waiting = 0;
  const char* first = std::from_chars(text, end, on_core).ptr;
  if (first < end) std::from_chars(first + 1, end, waiting);
  return {.on_core = 1e-9 * static_cast<double>(on_core),
          .lost = 1e-9 * static_cast<double>(waiting)};
}

double LostTime::seconds() const { return times().lost; }

}  // namespace stepcast
