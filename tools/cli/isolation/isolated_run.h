// Runs a command of the user's so that it changes no file (tools/manual/isolation.md).
#pragma once

#include <string>
#include <vector>

#include "sim/base/error.h"
#include "tools/cli/isolation/interrupts.h"
#include "tools/cli/isolation/scratch.h"

namespace stepcast::cli {

struct UserCommand {
  std::vector<std::string> variables = {};  ///< NAME=VALUE; a later one replaces an earlier one
  std::vector<std::string> words = {};
  std::string folder = {};  ///< the working directory; empty: the current one
  bool closes_network = false;
};

/// Describes how a command has ended.
struct Ending {
  int code = 0;              ///< the exit code of its first process
  std::string outcome = {};  ///< the line that it has written to the pipe `outcome`, if any
  /// A sentence that explains a failure which the isolation may have caused, or empty.
  std::string advice = {};
  bool has_run_out_of_space = false;  ///< The command's last output reports a full disk.
};

/// One isolated run. Interrupts are deferred while this object exists, so that it can always end
/// its processes and remove its scratch folders.
class IsolatedRun {
 public:
  /// Returns the folder in which the command leaves its results. Its pipe `outcome` takes one line,
  /// which ends the command. Unlike a file, it works on a full disk.
  std::string shared_folder() const { return scratch_.folder() / "shared"; }
  /// Returns the folder in which stepcast's code in the command may keep files for later commands.
  std::string cache_folder() const { return scratch_.cache(); }

  /// Runs `command` until it has ended or has written its outcome, and kills what is left of it.
  /// Its output goes to standard error, after a line that has `introduction` and the protection.
  /// Throws Error(kIo) if it cannot be started, Error(kUnsupported) if the isolation that the user
  /// asks for is not available, and Abort after an interrupt or if the scratch folder is full.
  Ending run(const UserCommand& command, const std::string& introduction);

  /// Returns the absolute paths of the files that the command has read, sorted.
  std::vector<std::string> files_read() const;

  /// Throws Error(kind) for a command that has failed, or Abort if a full disk was the cause.
  [[noreturn]] void fail(const Ending& ending, ErrorKind kind, const std::string& message) const;

 private:
  [[noreturn]] void abort_for_full_disk() const;

  const DeferInterrupts interrupts_;
  const Scratch scratch_;
};

}  // namespace stepcast::cli
