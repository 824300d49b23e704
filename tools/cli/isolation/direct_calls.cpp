#include "tools/cli/isolation/direct_calls.h"

#include <dlfcn.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <thread>

#include "sim/base/program_part.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {

DirectCalls::DirectCalls(const std::vector<std::string>& variables) {
  for (const std::string& variable : variables)
    if (variable.starts_with("STEPCAST_")) putenv(strdup(variable.c_str()));
  const char* const changes = std::getenv(preload::kChangesVariable);
  if (changes == nullptr || *changes == 0) return;
  if (void* const library = dlopen(program_part(preload::kLibraryFile).c_str(), RTLD_NOW)) {
    trap_ = reinterpret_cast<decltype(trap_)>(dlsym(library, "stepcast_trap_direct_calls"));
    answer_ = reinterpret_cast<decltype(answer_)>(dlsym(library, "stepcast_answer_direct_call"));
  }
}

pid_t DirectCalls::start_child(const std::function<void()>& start) {
  pid_t child = -1;
  // Install the seccomp filter and fork in a temporary thread. A filter applies only to the
  // installing thread and its children, so the supervisor's main thread stays unfiltered.
  std::thread([&] {
    if (trap_ != nullptr) listener_ = trap_();
    child = fork();
    if (child == 0) start();
  }).join();
  return child;
}

}  // namespace stepcast::cli
