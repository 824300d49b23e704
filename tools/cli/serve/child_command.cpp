#include "tools/cli/serve/child_command.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <thread>
#include <utility>

#include "sim/base/answer/figures.h"
#include "sim/base/copy_json.h"
#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"

namespace stepcast::cli {
namespace {

constexpr rlim_t kMaxCpuSeconds = 600;

bool redirect_to_file(int descriptor, const std::string& path, int flags) {
  return ::dup2(::open(path.c_str(), flags | O_CLOEXEC, 0600), descriptor) >= 0;
}

/// Builds an error response for a worker that exited without responding. `status` is its waitpid()
/// status.
JsonValue response_of_ended(int status) {
  int exit_code = static_cast<int>(ErrorKind::kIo);
  std::string message = "The command ended without an answer.";
  if (WIFSIGNALED(status)) {
    const int signal = WTERMSIG(status);
    exit_code = 128 + signal;
    message = "The command was stopped (" + std::string(::strsignal(signal)) + ").";
    if (signal == SIGXCPU)
      message += " In a terminal, it is not limited to " + std::to_string(kMaxCpuSeconds) +
                 " CPU seconds.";
  }
  const std::vector<Datum> none;
  const Figures response = {{"exit_code", exit_code},
                            {"output", ""},
                            {"message", message},
                            {"notes", none},
                            {"problems", none}};
  return parse_json(json_text(response), "response").root();
}

}  // namespace

ChildCommand::~ChildCommand() { cancel(); }

std::string ChildCommand::read(const std::string& name) const {
  std::ostringstream text;
  text << std::ifstream(path(name)).rdbuf();
  return text.str();
}

std::string ChildCommand::without_folder(std::string text) const {
  const std::string folder = path("");
  for (std::size_t at = text.find(folder); at != std::string::npos; at = text.find(folder, at))
    text.erase(at, folder.size());
  return text;
}

void ChildCommand::start(const std::vector<std::string>& arguments, bool has_form) {
  int pipe[2] = {-1, -1};
  const pid_t child = ::pipe2(pipe, O_CLOEXEC) == 0 ? ::fork() : -1;
  const int reason = errno;
  requests_ = pipe[1];
  if (child != 0 && pipe[0] >= 0) ::close(pipe[0]);
  if (child < 0)
    throw Error(ErrorKind::kIo, std::string("cannot start a process: ") + std::strerror(reason));
  // Both the parent and the child call setpgid(), so that the child's process group exists no
  // matter which of them runs first.
  ::setpgid(child, child);
  process_ = child;
  if (child > 0) return send(json_line(Figures{{"arguments", arguments}}));
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  // Set the soft CPU limit below the hard limit, so that the process gets SIGXCPU before SIGKILL.
  // The server uses SIGXCPU to recognize that the limit was reached.
  const rlimit limit{.rlim_cur = kMaxCpuSeconds, .rlim_max = kMaxCpuSeconds + 1};
  ::setrlimit(RLIMIT_CPU, &limit);
  ::setenv("STEPCAST_REDRAW_PROGRESS", "1", 1);
  if (has_form) ::setenv("STEPCAST_SERVES_PAGE", "1", 1);
  // Give the child an empty cache directory. The user's cache stores the command lines of captured
  // scripts, and a search must not rerun them from the web page.
  ::setenv("XDG_CACHE_HOME", path("cache").c_str(), 1);
  // Point STEPCAST_PYTHON at a nonexistent file. Otherwise, importing a training log could start
  // Python to tokenize a data set that the log names.
  ::setenv("STEPCAST_PYTHON", path("no-python").c_str(), 1);
  if (redirect_to_file(STDERR_FILENO, path("stderr"), O_WRONLY | O_CREAT) &&
      redirect_to_file(STDOUT_FILENO, path("stdout"), O_WRONLY | O_CREAT | O_APPEND) &&
      ::dup2(pipe[0], STDIN_FILENO) >= 0)
    ::execl("/proc/self/exe", "stepcast", "worker", nullptr);
  std::perror("cannot start stepcast");
  ::_exit(static_cast<int>(ErrorKind::kIo));
}

void ChildCommand::finish_like(const ChildCommand& other) {
  write_text_file_atomically(path("stderr"), other.without_folder(other.read("stderr")));
  JsonWriter json;
  copy_json(json, other.response_.value());
  response_ = parse_json(other.without_folder(json.text()), "response").root();
}

void ChildCommand::wait(int options) {
  if (process_ != 0 && ::waitpid(process_, &status_, options) != 0) process_ = 0;
}

void ChildCommand::cancel() {
  if (process_ != 0) ::kill(-process_, SIGKILL);
  wait(0);
  if (requests_ >= 0) ::close(std::exchange(requests_, -1));
}

void ChildCommand::send(const std::string& request) {
  if (::write(requests_, request.data(), request.size()) != std::ssize(request)) cancel();
}

std::optional<JsonValue> ChildCommand::written_response() const {
  std::string line = read("stdout");
  if (!line.ends_with('\n')) return std::nullopt;
  return parse_json(std::move(line), "response").root();
}

const std::optional<JsonValue>& ChildCommand::response() {
  wait(WNOHANG);
  if (!response_) response_ = written_response();
  if (!response_ && !has_process()) response_ = response_of_ended(status_);
  return response_;
}

std::optional<JsonValue> ChildCommand::ask(const std::string& request) {
  // The wait is limited, because the server answers no other request meanwhile.
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(8);
  if (!response() || !has_process()) return std::nullopt;
  std::filesystem::resize_file(path("stdout"), 0);
  send(request);
  while (has_process() && std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
    if (std::optional<JsonValue> answer = written_response()) return answer;
    wait(WNOHANG);
  }
  cancel();
  return std::nullopt;
}

ChildCommand::Messages ChildCommand::messages() const {
  // A progress line begins with a carriage return and ends with the ANSI erase-line sequence.
  constexpr std::string_view kEraseLine = "\033[K";
  Messages messages;
  for (std::string& piece : split_at(read("stderr"), "\r")) {
    if (const std::size_t end = piece.find(kEraseLine); end != std::string::npos) {
      messages.progress = piece.substr(0, end);
      piece.erase(0, end + kEraseLine.size());
    }
    messages.text += piece;
  }
  return messages;
}

}  // namespace stepcast::cli
