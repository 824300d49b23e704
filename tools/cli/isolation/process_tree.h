// Manages the lifetime of a command and all processes that it starts, including processes that
// leave its session.
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/file_pieces.h"
#include "tools/cli/isolation/guard.h"

namespace stepcast::cli {

// Lists the processes of an isolated command, which are the descendants of its supervisor.

struct Process {
  pid_t id = 0, group = 0, session = 0;
  std::string name = {};
  double cpu_seconds = 0;  ///< includes the children that the process has waited for
};

/// Returns the descendants of the calling process, parents first.
std::vector<Process> descendants();

/// Runs a command under a supervisor process that adopts the command's orphaned processes. The
/// supervisor kills all of the command's processes when stop() is called or the process that owns
/// this object dies.
class ProcessTree {
 public:
  /// Runs `start`, which must not return, in a new process and session. `library_variables` are
  /// the environment variables that configure stepcast's LD_PRELOAD library (prepare_library()).
  /// The supervisor also runs a Broker in the folder `scratch`, and a Guard for `reach`. Throws
  /// std::system_error.
  ProcessTree(const std::function<void()>& start, const std::vector<std::string>& library_variables,
              const std::filesystem::path& scratch, Reach reach);
  ~ProcessTree() { stop(); }
  ProcessTree(const ProcessTree&) = delete;

  /// Returns whether the command has ended: its top-level process has exited, no process remains in
  /// its session, and none of its Python processes is running. Any remaining daemons are killed at
  /// that point.
  bool has_ended();

  /// Kills the command's remaining processes and waits for them. Returns the exit code of the
  /// top-level process, or 128 plus the signal number if a signal killed it.
  int stop();

 private:
  Descriptor lifeline_{-1};
  pid_t supervisor_ = 0;
  std::optional<int> code_;
};

/// The two ends of a pipe, which are closed on exec.
struct Pipe {
  Pipe();
  Descriptor reader{-1}, writer{-1};
};

}  // namespace stepcast::cli
