// Runs a user's command in isolation, so that it changes no file and reaches no server
// (tools/manual/isolation.md).
#pragma once

#include <string>
#include <vector>

#include "sim/base/error.h"
#include "tools/cli/isolation/guard.h"
#include "tools/cli/isolation/interrupts.h"
#include "tools/cli/isolation/scratch.h"

namespace stepcast::cli {

struct UserCommand {
  /// Environment variables as NAME=VALUE; the last entry for a name wins.
  std::vector<std::string> variables = {};
  std::vector<std::string> words = {};
  std::string folder = {};  ///< the working directory; empty: the current one
  Reach reach = Reach::kHub;
  /// Whether the command may run where the kernel cannot protect the files or close the network.
  bool accepts_weak_isolation = false;
  /// If set, the command's output is not relayed while it runs. Its last 64 KiB are printed only if
  /// the command ends without an outcome line, or if IsolatedRun::fail() is called.
  bool is_quiet = false;
};

/// Describes how a command has ended.
struct Ending {
  int code = 0;  ///< the exit code of the command's top-level process
  /// The line that the command wrote to the named pipe `outcome`, if any.
  std::string outcome = {};
  /// A sentence that explains a failure which the isolation may have caused, or empty.
  std::string advice = {};
  /// Whether the end of the command's output reports a full disk.
  bool has_run_out_of_space = false;
  /// The end of a quiet command's output, if it has not been printed.
  std::string withheld_output = {};
};

/// Runs a user's command in isolation. Interrupts are deferred while this object exists, so that it
/// can always terminate the command's processes and remove the scratch folders.
class IsolatedRun {
 public:
  /// Returns the folder in which the command leaves its results. The folder contains a named pipe,
  /// `outcome`. Once the command writes one line to this pipe, the command is stopped. A pipe is
  /// used because, unlike a file, it works on a full disk.
  std::string shared_folder() const { return scratch_.folder() / "shared"; }
  /// Returns the folder in which the code that stepcast injects into the command can cache files
  /// across runs.
  std::string cache_folder() const { return scratch_.cache(); }

  /// Runs `command` until it exits or writes a line to the `outcome` pipe, then kills its remaining
  /// processes. Prints `introduction` and a description of the isolation on standard error,
  /// followed by the command's output. If `introduction` is empty, a line is printed only if the
  /// description differs from that of the previous run.
  ///
  /// Throws Error(kIo) if the command cannot be started, Error(kUnsupported) if the kernel
  /// cannot enforce the isolation, Error(kInput) if the command only waits for a blocked peer, and
  /// Abort after an interrupt or if the scratch folder is full.
  Ending run(const UserCommand& command, const std::string& introduction);

  /// Returns the absolute paths of the files that the command has read, sorted.
  std::vector<std::string> files_read() const;

  /// Throws Error(kind) for a command that has failed, or Abort if a full disk was the cause. First
  /// prints the output that a quiet command has withheld. `code` is that of Problem.
  [[noreturn]] void fail(const Ending& ending, ErrorKind kind, const std::string& message,
                         std::string_view code = {}) const;

 private:
  [[noreturn]] void abort_for_full_disk() const;

  const DeferInterrupts interrupts_;
  const Scratch scratch_;
};

}  // namespace stepcast::cli
