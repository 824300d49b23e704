#include "sim/base/process/program_output.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <memory>

namespace stepcast {
namespace {

struct TemporaryFileCloser {
  void operator()(std::FILE* file) const { std::fclose(file); }
};
using TemporaryFile = std::unique_ptr<std::FILE, TemporaryFileCloser>;

int exit_code_of(std::vector<std::string>& words, std::FILE* input, std::FILE* output) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, fileno(input), STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, fileno(output), STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  std::vector<char*> pointers(words.size() + 1);
  std::ranges::transform(words, pointers.begin(), [](std::string& word) { return word.data(); });
  pid_t child = 0;
  const int error = posix_spawnp(&child, pointers[0], &actions, nullptr, pointers.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return ProgramOutput::kNotStarted;
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : ProgramOutput::kKilled;
}

}  // namespace

std::string user_python() {
  const char* const chosen = std::getenv("STEPCAST_PYTHON");
  return chosen != nullptr && *chosen != '\0' ? chosen : "python3";
}

std::filesystem::path user_cache() {
  const char *const cache = std::getenv("XDG_CACHE_HOME"), *const home = std::getenv("HOME");
  if (cache != nullptr && *cache != 0) return std::filesystem::absolute(cache) / "stepcast";
  return home != nullptr && *home != 0 ? std::filesystem::absolute(home) / ".cache/stepcast" : "";
}

ProgramOutput run_program(std::vector<std::string> words, std::string_view input) {
  // Files take the place of pipes, so that neither side can block on a full buffer.
  const TemporaryFile given(std::tmpfile()), printed(std::tmpfile());
  if (!given || !printed ||
      std::fwrite(input.data(), 1, input.size(), given.get()) != input.size() ||
      std::fflush(given.get()) != 0 || lseek(fileno(given.get()), 0, SEEK_SET) != 0)
    return {.code = ProgramOutput::kNoTemporaryFile};
  ProgramOutput output{.code = exit_code_of(words, given.get(), printed.get())};
  std::rewind(printed.get());
  std::array<char, 1 << 16> buffer{};
  while (const std::size_t size = std::fread(buffer.data(), 1, buffer.size(), printed.get()))
    output.text.append(buffer.data(), size);
  return output;
}

}  // namespace stepcast
