// Owns a command with every process that it starts, also those that leave its session.
#pragma once

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/file_pieces.h"

namespace stepcast::cli {

/// A supervising process adopts the command's orphans, and kills them all when it is told to, or
/// when this process has died.
class ProcessTree {
 public:
  /// `start` runs in a new process and session, and must not return. `on_orphaned` runs in the
  /// supervisor after it has killed the command, if this process has died. Throws
  /// std::system_error.
  /// `library_variables` are those of prepare_library().
  ProcessTree(const std::function<void()>& start, const std::function<void()>& on_orphaned,
              const std::vector<std::string>& library_variables);
  ~ProcessTree() { stop(); }
  ProcessTree(const ProcessTree&) = delete;

  /// Returns whether the command has ended. That is when its first process has, and no other is
  /// left in its session, nor any Python. Daemons are then killed.
  bool has_ended();

  /// Kills what is left, waits for it, and returns the first process's exit code as a shell does.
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
