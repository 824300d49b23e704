#include "tools/cli/isolation/direct_calls.h"

#include <dlfcn.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <thread>

#include "sim/base/program_part.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {

void* library_symbol(const char* name) {
  static void* const library = dlopen(program_part(preload::kLibraryFile).c_str(), RTLD_NOW);
  return library == nullptr ? nullptr : dlsym(library, name);
}

DirectCalls::DirectCalls(const std::vector<std::string>& variables) {
  for (const std::string& variable : variables)
    if (variable.starts_with("STEPCAST_")) putenv(strdup(variable.c_str()));
  const char* const changes = std::getenv(preload::kChangesVariable);
  if (changes == nullptr || *changes == 0) {
    check_ = library_function<void(const char*)>("stepcast_check_waiting_thread");
    return;
  }
  trap_ = library_function<int()>("stepcast_trap_direct_calls");
  answer_ = library_function<void(int)>("stepcast_answer_direct_call");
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
    if (trap_ != nullptr) listener_ = trap_();
    child = fork();
    if (child == 0) start();
  }).join();
  return child;
}

}  // namespace stepcast::cli
