// Runs a stepcast command asynchronously in a child process. The child is `stepcast worker`, whose
// JSON response includes machine-readable codes for warnings and errors.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/base/temporary_folder.h"

namespace stepcast::cli {

/// Owns the child process and a private temporary folder for its files. The destructor kills the
/// process and removes the folder.
class ChildCommand {
 public:
  /// Creates the folder. Throws Error(kIo) if it cannot.
  ChildCommand() = default;
  ~ChildCommand();
  ChildCommand(const ChildCommand&) = delete;
  ChildCommand& operator=(const ChildCommand&) = delete;

  /// Returns the path of the file `name` in the folder.
  std::string path(const std::string& name) const { return folder_.file(name); }
  /// Returns the contents of the file `name` in the folder, or "" if it does not exist.
  std::string read(const std::string& name) const;
  /// Returns `text` with the temporary folder removed from all paths, which leaves just the file
  /// names.
  std::string without_folder(std::string text) const;

  /// Starts the stepcast command `arguments` in the current directory. The command is prevented
  /// from running captured training scripts or Python. Throws Error(kIo) if the process cannot be
  /// created. `has_form` is that of the command's Audience.
  void start(const std::vector<std::string>& arguments, bool has_form);
  /// Takes the response and the messages of the finished command `other`, instead of starting one.
  void finish_like(const ChildCommand& other);
  /// Ends the process and its workers. The response of a finished command stays available.
  void cancel();
  /// Returns the worker's JSON response, or nullopt while the command is running. If a signal
  /// killed the process, "exit_code" is 128 plus the signal number. After the command finishes, the
  /// process stays alive to serve ask() until cancel() is called.
  const std::optional<JsonValue>& response();
  /// Sends a follow-up request, one line of JSON, to the child process, which stays alive after its
  /// command has finished. Waits a few seconds for the response. Returns nullopt if the process has
  /// ended or does not respond.
  std::optional<JsonValue> ask(const std::string& request);
  bool has_process() const { return process_ != 0; }

  struct Messages {
    std::string progress;  ///< the latest progress line
    std::string text;      ///< the rest of standard error
  };
  Messages messages() const;

 private:
  void wait(int options);
  void send(const std::string& request);
  std::optional<JsonValue> written_response() const;

  TemporaryFolder folder_{"serve"};
  pid_t process_ = 0;  ///< the child's PID; 0 before it starts and after it exits
  int status_ = 0;
  int requests_ = -1;  ///< the pipe to the standard input of the process
  std::optional<JsonValue> response_;
};

}  // namespace stepcast::cli
