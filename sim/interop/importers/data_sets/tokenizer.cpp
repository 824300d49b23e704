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

#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// Reads a line of JSON for each sequence: its text, further tokens and conversation. Prints a line
/// of tokens and template use for each, then what the template does not print, and its failure.
/// It does not import from the working directory, which may be a downloaded repository, and runs
/// the template in Jinja's sandbox with the settings of Transformers' apply_chat_template().
constexpr const char* kCountingProgram = R"py(
import sys
sys.path = [folder for folder in sys.path if folder]
import datetime, json, pathlib, re
try:
    from tokenizers import Tokenizer
except ImportError:
    sys.exit(3)
tokenizer = Tokenizer.from_file(sys.argv[1])
tokenizer.no_truncation()
tokenizer.no_padding()

def beside(name):
    file = pathlib.Path(sys.argv[1]).with_name(name)
    return file.read_text(encoding="utf-8") if file.is_file() else ""

def reject(message):
    raise ValueError(message)

def load_template():
    config = json.loads(beside("tokenizer_config.json") or "{}")
    source = (beside("chat_template.jinja") or config.get("chat_template")
              or json.loads(beside("chat_template.json") or "{}").get("chat_template"))
    if not source:
        return "", None
    if isinstance(source, list):
        source = {entry["name"]: entry["template"] for entry in source}["default"]
    from jinja2.sandbox import ImmutableSandboxedEnvironment
    jinja = ImmutableSandboxedEnvironment(trim_blocks=True, lstrip_blocks=True, extensions=["jinja2.ext.loopcontrols"])
    jinja.filters["tojson"] = lambda value, ensure_ascii=False, **options: json.dumps(
        value, ensure_ascii=ensure_ascii, **options)
    jinja.globals.update({key: token["content"] if isinstance(token, dict) else token
                          for key, token in config.items() if key.endswith("_token") and token})
    jinja.globals.update(raise_exception=reject, strftime_now=datetime.date(2026, 1, 1).strftime)
    source = re.sub(r"({%-?\s*)(end)?generation\b", lambda tag: tag[1] + ("endif" if tag[2] else "if true"), source)
    return source, jinja.from_string(source)

def count(text):
    return len(tokenizer.encode(text, add_special_tokens=False))

source, template, failure = "", None, "its folder has no chat template"
try:
    source, template = load_template()
except Exception as error:
    failure = f"the model's template cannot be loaded ({error})"
for line in sys.stdin.buffer:
    text, tokens, chat = json.loads(line)
    printed = None
    try:
        printed = template.render(**chat, add_generation_prompt=False) if template and chat else None
    except Exception as error:
        failure = f"the model's template fails ({error})"
    print(count(printed) if printed else count(text) + tokens, int(bool(printed)))
signs = {"tools": "tools", "tool_calls": "tool_calls", "reasoning": "reasoning_content|thinking"}
print("-", *(part for part, sign in signs.items() if not re.search(sign, source)))
print(re.sub("[^ -~]", " ", failure)[:200])
)py";
constexpr int kPackageIsMissing = 3, kPythonIsMissing = 127;

struct TemporaryFileCloser {
  void operator()(std::FILE* file) const { std::fclose(file); }
};
using TemporaryFile = std::unique_ptr<std::FILE, TemporaryFileCloser>;

/// Returns the exit code of the counting program, or -1 if a signal ended it.
int run_counting_program(std::string python, std::string file, std::FILE* input,
                         std::FILE* output) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, fileno(input), STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, fileno(output), STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  std::string option = "-c", program = kCountingProgram;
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

/// Returns what the counting program printed, or no counts if that is incomplete.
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
