#include "sim/interop/importers/data_sets/tokenizer.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <memory>

#include "sim/base/embedded_file.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kCountingProgram[] = {
#include "count_tokens.inc"
};
constexpr int kPackageIsMissing = 3, kPythonIsMissing = 127;

struct TemporaryFileCloser {
  void operator()(std::FILE* file) const { std::fclose(file); }
};
using TemporaryFile = std::unique_ptr<std::FILE, TemporaryFileCloser>;

/// Runs the embedded token-counting script with the interpreter `python` and the tokenizer `file`.
/// Returns its exit code, -1 if a signal killed it, or kPythonIsMissing if it could not be started.
int run_counting_program(std::string python, std::string file, std::FILE* input,
                         std::FILE* output) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, fileno(input), STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, fileno(output), STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  std::string option = "-c", program(kCountingProgram[0].text);
  const std::array<char*, 5> words = {python.data(), option.data(), program.data(), file.data(),
                                      nullptr};
  pid_t child = 0;
  const int error = posix_spawnp(&child, words[0], &actions, nullptr, words.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return kPythonIsMissing;
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

std::string line_for_tokenizer(const SampleText& sequence) {
  std::string line = "[";
  append_json_string(line, sequence.text);
  return line + ", " + std::to_string(sequence.tokens) + ", " +
         (sequence.chat.empty() ? "null" : sequence.chat) + "]\n";
}

/// Parses the output of the token-counting script. Returns an empty result if the output is
/// incomplete or malformed.
TokenCounts printed_counts(std::FILE* output, std::size_t sequences) {
  constexpr std::size_t kMaxBytesPerCount = 24, kMaxBytesOfNotes = 512;
  std::string printed(sequences * kMaxBytesPerCount + kMaxBytesOfNotes, '\0');
  const ssize_t size = pread(fileno(output), printed.data(), printed.size(), 0);
  printed.resize(static_cast<std::size_t>(std::max<ssize_t>(size, 0)));
  const std::vector<std::string> lines = split_at(printed, "\n");
  if (lines.size() != sequences + 2) return {};
  TokenCounts result{.template_failure = lines.back(),
                     .unprinted = split_at(lines[sequences], "- ")};
  for (const std::string& line : std::span(lines).first(sequences)) {
    const auto count = number_of<std::int64_t>(line.substr(0, line.find(' ')));
    if (!count) return {};
    result.counts.push_back(*count);
    result.templated += line.ends_with(" 1") ? 1 : 0;
  }
  return result;
}

}  // namespace

TokenCounts count_tokens(std::span<const SampleText> sequences, const std::string& file) {
  const TemporaryFile input(std::tmpfile()), output(std::tmpfile());
  bool is_written = input && output;
  for (const SampleText& sequence : sequences) {
    const std::string line = line_for_tokenizer(sequence);
    is_written = is_written && std::fwrite(line.data(), 1, line.size(), input.get()) == line.size();
  }
  if (!is_written || std::fflush(input.get()) != 0 || lseek(fileno(input.get()), 0, SEEK_SET) != 0)
    return {.failure = "the temporary file for the tokenizer cannot be written"};
  const char* const chosen = std::getenv("STEPCAST_PYTHON");
  const std::string python = chosen != nullptr && *chosen != '\0' ? chosen : "python3";
  const int code = run_counting_program(python, file, input.get(), output.get());
  if (code == kPackageIsMissing || code == kPythonIsMissing)
    return {.failure = python +
                       (code == kPythonIsMissing ? " cannot be started"
                                                 : " lacks the package tokenizers") +
                       " (STEPCAST_PYTHON selects another interpreter)"};
  TokenCounts result = printed_counts(output.get(), sequences.size());
  if (code == 0 && !result.counts.empty()) return result;
  return {.failure = "the package tokenizers cannot use " + file};
}

}  // namespace stepcast
